package route

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/integration/route/influx"
	"github.com/keepmq/keepmq/internal/integration/route/kafka"
	"github.com/keepmq/keepmq/internal/integration/route/postgres"
	"github.com/keepmq/keepmq/internal/integration/route/s3"
)

// kinds are the systems that routes can write to, besides topics.
var kinds = []destination.Kind{postgres.Kind, kafka.Kind, influx.Kind, s3.Kind, httpsKind}

// schemes lists the usual scheme of each kind.
func schemes() string {
	all := make([]string, len(kinds))
	for i, k := range kinds {
		all[i] = k.Schemes[0] + "://"
	}
	return strings.Join(all, ", ")
}

// kindOf returns the kind that an address names, or the zero Kind.
func kindOf(address string) destination.Kind {
	scheme, _, isURL := strings.Cut(address, "://")
	for _, kind := range kinds {
		if isURL && slices.Contains(kind.Schemes, strings.ToLower(scheme)) {
			return kind
		}
	}
	return destination.Kind{}
}
