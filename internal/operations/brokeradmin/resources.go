package brokeradmin

import (
	"context"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:     "MQTT client",
	Subject:  "MQTT clients",
	Routes:   "org/clients org/stats /cloudmqtt/api/info watson/application",
	Views:    "org/clients org/clients/detail org/clients/receivers org/stats",
	Actions:  "client.disconnect",
	NoExport: "connections are not stored",
}, {
	Name:    "retained message",
	Subject: "retained messages",
	Routes:  "org/retained",
	Actions: "retained.delete retained.delete-interrupted retained.set",
	Export:  []resource.Part{{Name: "retained", Path: "/retained?limit=1000", Detail: "/retained/message?topic={topic}"}},
	Import: []resource.Step{
		{Part: "retained", Phase: resource.Data, Label: "retained messages", Anonymous: true, Instead: importRetained},
	},
	LeftOut: "retained messages below $",
}}

func importRetained(ctx context.Context, im resource.Importer) error {
	standard, err := importedStandardTopics(ctx, im)
	if err != nil {
		return err
	}
	return im.Run(ctx, resource.Step{
		Part: "retained", Label: "retained messages", Name: "{topic}", Parallel: true,
		When: func(message resource.Object) bool {
			return !message.Expired(time.Now()) && !standard.Has(message.Text("topic")) // there they are the server's
		},
		Apply: importMessage,
	})
}

// importedStandardTopics returns the standard topics of the new organisation.
func importedStandardTopics(ctx context.Context, im resource.Importer) (auth.StandardTopics, error) {
	var org client.Org
	if err := im.Call(ctx, http.MethodGet, "", nil, &org); err != nil || org.Watson {
		return auth.StandardTopics{All: true}, err
	}
	var types []string
	err := im.List(ctx, "/types", func(typ resource.Object) error {
		if !typ.Is("own_topics_only") {
			types = append(types, typ.Text("id"))
		}
		return nil
	})
	return auth.StandardTopics{Types: nameset.Of(types...)}, err
}

// importMessage marks a message as replayed, because its device may be offline or deleted by now.
func importMessage(ctx context.Context, im resource.Importer, line resource.Object) error {
	message := resource.As[client.NewRetainedMessage](line)
	return im.Call(ctx, http.MethodPost, "/retained/message", message.With("replayed", true), nil)
}
