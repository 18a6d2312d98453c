package destinationtest

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// Payloads arrive byte for byte or not at all, by COPY and by INSERT.
func TestPostgresPayloadTypes(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.own(`CREATE DOMAIN blob AS bytea; CREATE DOMAIN frame AS blob; CREATE DOMAIN word AS varchar(3)`)
	payloads := []string{`{"f":  "C:\\new"}`, "ON", "", `\x41`, "\x00\xff", "ü    ", "a\x00"}
	for name, rejected := range map[string][]int{
		"bytea": nil, "frame": nil, "text": {4, 6}, "varchar(99)": {4, 6}, "word": {0, 3, 4, 5, 6}, "json": {1, 2, 3, 4, 5, 6},
	} {
		var batch []destination.Message
		var want []string
		reasons := map[int]string{}
		for i, payload := range payloads {
			batch = append(batch, withPayload(i, payload))
			if slices.Contains(rejected, i) {
				reasons[i] = "add the column payload_bytes"
			} else {
				want = append(want, hex.EncodeToString([]byte(payload)))
			}
		}
		db.own("DROP TABLE IF EXISTS messages; CREATE TABLE messages (n serial, topic text, payload " + name + " NOT NULL)")
		db.deliver(reasons, batch...)
		bad := withPayload(9, "1")
		db.spoil(&bad)
		reasons[len(batch)] = "UTF8"
		db.deliver(reasons, append(batch, bad)...)
		value := "convert_to(payload::text, 'UTF8')"
		if rejected == nil {
			value = "payload"
		}
		db.wantColumn("SELECT encode("+value+", 'hex') FROM messages ORDER BY n", slices.Repeat(want, 2)...)
	}
}

func TestPostgresUUID(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.config.Options.Layout = destination.Readings
	db.own(`CREATE TABLE readings (id uuid PRIMARY KEY, channel bytea, value float8)`)
	m := withReadings(1, reading.Value{Channel: `a\\b`}, reading.Value{Channel: "c"})
	db.deliver(map[int]string{1: "unique"}, m, m, message(2))
	db.wantColumn(`SELECT convert_from(channel, 'UTF8') FROM readings ORDER BY 1`, `a\\b`, "c", "n")
}

func TestPostgresNoticesAnotherType(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.own(`CREATE TABLE messages (payload text)`)
	d, _ := db.open()
	db.own(`ALTER TABLE messages ALTER payload TYPE bytea USING NULL`)
	m := withPayload(1, `\x41`)
	db.wantError(d.Write(limited(t), destination.Batch{Messages: []destination.Message{m}}), "payload has changed")
	db.deliver(nil, m)
	db.wantColumn(`SELECT convert_from(payload, 'UTF8') FROM messages`, `\x41`)
}

// Released versions fill such a table this way, and its readers may cast payload to JSON.
func TestPostgresTextBesidePayloadBytes(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	db := newDatabase(t)
	db.own("CREATE TABLE messages (n serial, payload text, payload_bytes bytea)")
	db.deliver(nil, withPayload(1, "21.5"), withPayload(2, "ON"))
	db.wantColumn("SELECT concat(payload, '|', convert_from(payload_bytes, 'UTF8')) FROM messages ORDER BY n", "21.5|", "|ON")
}
