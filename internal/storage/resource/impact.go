package resource

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
)

// Sentences are the result of a Section's Impact.
type Sentences []string

// Add adds a sentence about n things, unless n is 0. The first verb of format is replaced by their count and name, as in "2 devices".
func (s *Sentences) Add(n int64, thing, format string, more ...any) {
	if n == 0 {
		return
	}
	things := fmt.Sprint(n, " ", thing)
	if n != 1 {
		things += "s"
	}
	*s = append(*s, fmt.Sprintf(format, append([]any{things}, more...)...))
}

// OnlineDevices returns a sentence about the online devices of a "type" or a "group". The sentence has one format verb, for those devices.
func OnlineDevices(ctx context.Context, api API, of, name, sentence string) ([]string, error) {
	var counts struct{ Online int64 }
	err := api.Call(ctx, http.MethodGet, "/device-counts?"+of+"="+url.QueryEscape(name), nil, &counts)
	var all Sentences
	all.Add(counts.Online, "online device", sentence)
	return all, err
}
