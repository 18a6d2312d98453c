package routes

import (
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/routedb"
)

// The requests are those of Watson's Python SDK.
func TestConnectorsToPostgreSQLAndKafka(t *testing.T) {
	t.Parallel()
	db, keys := routedb.Start(t), httptest.NewTLSServer(nil)
	defer keys.Close()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.TLS(&tls.Config{Certificates: keys.TLS.Certificates}),
		kfake.EnableSASL(), kfake.Superuser("PLAIN", "token", "s3cret"))
	d := fixture.NewFleet(t, allowRoutes(t)...)
	require.OK(t, err)
	defer cluster.Close()
	var app keepmq.AppWithToken
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/apps", map[string]string{"name": "SDK", "role": "manager"}, &app)
	post := func(path, format string, a ...any) string {
		return d.Watson(app.Key, app.Token, http.MethodPost, path, fmt.Sprintf(format, a...)).ID
	}
	const connector = `{"name": "c", "type": %q, "serviceId": %q, "timezone": "UTC", "enabled": true}`
	const rule = `{"name": "r", "type": "event", "destinationName": %q, "selector": {"deviceType": "*", "eventId": "*"}, "configuration": %s}`

	service := post("/s2s/services", `{"name": "db", "type": "postgres", "credentials": {"connection": {"postgres": {
		"authentication": {"username": %q, "password": %q}, "certificate": {"certificate_base64": %q},
		"database": %q, "hosts": [{"hostname": "localhost", "port": %s}]}}}}`,
		routedb.User, routedb.Password, base64.StdEncoding.EncodeToString([]byte(db.CA)), routedb.Name, db.Port)
	at := "/historianconnectors/" + post("/historianconnectors", connector, "postgres", service)
	post(at+"/destinations", `{"name": "EVENTS", "type": "postgres", "configuration": {"columns": [
		{"name": "CELSIUS", "type": "REAL", "nullable": false}, {"name": "NOTE", "type": "VARCHAR(20)", "nullable": 1}]}}`)
	post(at+"/forwardingrules", rule, "EVENTS", `{"columnMappings": {"CELSIUS": "$event.celsius", "NOTE": "$event.note"}}`)

	service = post("/s2s/services", `{"name": "es", "type": "eventstreams", "credentials": {"api_key": "s3cret", "user": "token", "password": "s3cret",
		"kafka_admin_url": "https://localhost", "kafka_brokers_sasl": [%q], "certificate": %q}}`, cluster.ListenAddrs()[0], fixture.CertificateOf(keys))
	at = "/historianconnectors/" + post("/historianconnectors", connector, "eventstreams", service)
	post(at+"/destinations", `{"name": "events", "type": "eventstreams", "configuration": {"partitions": 3}}`)
	post(at+"/forwardingrules", rule, "events", "null")

	events := []string{`{"celsius": 21.5, "note": "'); --"}`, `{"note": "no reading"}`, `{"celsius": 22}`}
	d.Send(events...)
	d.Await("both are delivered", func() bool {
		var all keepmq.ListRoute
		d.API.Call(http.MethodGet, "/orgs/"+d.Org+"/routes", nil, &all)
		return len(all.Items) == 2 && all.Items[0].Status.Delivered == 2 && all.Items[0].Status.Failed == 1 && all.Items[1].Status.Delivered == 3
	})
	if got := db.Column("concat(celsius, note)", "events"); !slices.Equal(got, []string{"21.5'); --", "22"}) {
		t.Errorf("the table has %q", got)
	}
	if partitions := cluster.PartitionInfos("events"); len(partitions) != 3 {
		t.Errorf("the topic was created with %d partitions", len(partitions))
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.ConsumeTopics("events"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.DialTLSConfig(keys.Client().Transport.(*http.Transport).TLSClientConfig), kgo.SASL(plain.Auth{User: "token", Pass: "s3cret"}.AsMechanism()))
	require.OK(t, err)
	defer reader.Close()
	var got []string
	for len(got) < len(events) {
		fetched := reader.PollFetches(t.Context())
		require.OK(t, fetched.Err())
		fetched.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, events) {
		t.Errorf("Kafka has %q", got)
	}
}
