package privacy

import (
	"encoding/json"
	"net/http"
	"strings"
	"time"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// apply makes a request below an organisation for each line of METHOD PATH JSON. It returns the secrets in the answers.
func apply(d *fixture.Installation, org, requests string) (secrets []string) {
	d.T.Helper()
	api := d.ClientOf(keepmq.AppWithToken{Token: d.API.Token()})
	for line := range strings.Lines(strings.TrimSpace(requests)) {
		words := strings.SplitN(strings.TrimSpace(line), " ", 3)
		var answer []byte
		if err := api.Do(d.T.Context(), words[0], "/orgs/"+org+words[1], json.RawMessage(words[2]), &answer); err != nil {
			d.T.Fatalf("%s %s: %v", words[0], words[1], err)
		}
		var made struct{ Token, Password, Secret, Code string }
		_ = json.Unmarshal(answer, &made) // many answers are empty
		for _, secret := range []string{made.Token, made.Password, made.Secret, made.Code} {
			if secret != "" {
				secrets = append(secrets, secret)
			}
		}
	}
	return secrets
}

// plantRequests give an iot-2 organisation one of everything. What starts with "Planted" is personal or secret.
const plantRequests = `
PATCH /brand {"colour": "#123456", "logo": "PHN2ZyB4bWxucz0iaHR0cDovL3d3dy53My5vcmcvMjAwMC9zdmciLz4="}
PATCH /limits {"org.sessions": 43}
PATCH /kinds/devices/limits {"client.message_rate": 77}
PUT /recovery {"days": 5, "times": 2}
PUT /tunnel-policy {"consent": true, "max_seconds": 600}
PATCH /recording {"raw_days": 30}
POST /types {"id": "pump", "description": "Pumps, ask plantedann@example.com", "certificate_hours": 48}
POST /types {"id": "hub", "class": "Gateway"}
PUT /types/pump/channels {"channels": [{"channel": "bar", "label": "Pressure", "unit": "bar", "decimals": 1}, {"channel": "on", "label": "Running"}]}
PUT /types/pump/channels {"channels": [{"channel": "slip", "formula": "set_rpm - real_rpm", "max_age": "5s"}]}
PUT /types/pump/commands {"declaration": "{\"commands\": [{\"name\": \"stop\"}]}"}
PATCH /types/pump/limits {"client.message_rate": 9}
PATCH /types/pump/desired-state {"desired": {"wifi": "PlantedPassword"}}
PATCH /policies {"types": {"hub": "token"}}
POST /devices {"type": "hub", "id": "z-hub", "registers": true}
POST /devices {"type": "pump", "id": "p1", "gateway": "hub:z-hub", "info": {"model": "X", "descriptive_location": "PlantedStreet"}, "metadata": {"tenant": "PlantedName", "n": 1.5}}
POST /devices {"type": "pump", "id": "p2"}
PATCH /devices/pump/p1/desired-state {"desired": {"serial": 9007199254740993}}
PATCH /devices/pump/p1/shadows/net:wifi {"desired": {"key": "PlantedPassword"}}
PUT /devices/pump/p1/location {"latitude": 59.3, "longitude": 18.1}
POST /groups {"id": "hall", "description": "The hall"}
PATCH /groups/hall/devices {"add": [{"type": "pump", "id": "p1"}]}
POST /groups {"id": "shed"}
POST /devices/pump/p1/handovers {"to": "hall", "from": ["shed"], "date": "2025-01-01T00:00:00Z"}
PATCH /groups/hall/desired-state {"desired": {"mode": "eco"}}
PUT /roles/fitter {"description": "Fits", "permissions": ["device:read"]}
PUT /teams/night {"role": "fitter", "limited": true, "groups": ["hall"]}
PUT /services/billing {"role": "viewer"}
POST /apps {"name": "Billing", "service": "billing"}
POST /apps {"name": "Hall", "role": "viewer", "limited": true, "groups": ["hall"], "expires": "2099-01-01T00:00:00Z"}
PATCH /devices/pump/p1/token {"expires": "2098-01-01T00:00:00Z"}
POST /invitations {"email": "plantedbob@example.com", "by_mail": false}
PUT /alert-emails {"emails": ["plantedcarl@example.com"]}
POST /webhooks {"name": "Pager", "url": "https://planted.invalid/hook"}
POST /webhooks {"name": "Chat", "url": "https://planted.invalid/PlantedChatSecret", "format": "slack"}
POST /routes {"name": "out", "from": "#", "to": "https://planted.invalid/", "username": "u", "password": "PlantedRoutePassword"}
POST /contacts {"name": "desk", "address": "planted@example.com", "groups": ["hall"]}
POST /contacts {"name": "bot", "format": "telegram", "address": "42", "url": "https://planted.invalid", "token": "123456:PlantedChatSecret-of-the-bot"}
POST /alarm-rules {"name": "High", "channel": "bar", "above": 8, "type": "pump", "severity": "high", "notify": ["desk", "bot"]}
POST /automations {"name": "fan", "on_alarm": "High", "group": "hall", "state": "{\"fan\":true}", "paused": true}
POST /mutes {"rule": "High", "group": "hall", "for_seconds": 86400, "comment": "PlantedName is at work"}
POST /dashboards {"name": "Site", "panels": [{"kind": "alarms"}], "sharing": {"audience": "org"}}
POST /meter-exchanges {"device": "pump:p1", "channel": "bar", "time": "2026-03-14T12:00:00Z", "old_reading": 48211.5, "new_reading": 0}
POST /edge-variables {"devices": [{"device": "pump:p2", "set": {"host": "planted.invalid"}}]}
POST /edge/pump:p2/versions {"text": "sources: [{name: s, address: 'modbus://planted.invalid', points: [{name: p, holding: 0}]}]"}
PUT /edge-fleets/hubs {"type": "hub", "text": "sources: [{name: s, address: 'modbus://planted.invalid', points: [{name: p, holding: 1}]}]"}
POST /commands {"devices": ["pump:p1"], "name": "stop"}
POST /interface-definitions {"kind": "schema", "id": "000000000000000000000001", "definition": {"name": "s", "content": "{\"type\":\"object\",\"properties\":{\"bar\":{\"type\":\"number\"}}}"}}
POST /interface-definitions {"kind": "event_type", "id": "000000000000000000000002", "definition": {"name": "e", "schema": "000000000000000000000001"}}
POST /interface-definitions {"kind": "physical", "id": "000000000000000000000003", "definition": {"name": "p", "events": [{"eventId": "status", "eventTypeId": "000000000000000000000002"}]}}
POST /interface-definitions {"kind": "logical", "id": "000000000000000000000004", "definition": {"name": "l", "schema": "000000000000000000000001"}}
POST /interface-definitions {"kind": "type", "id": "pump", "definition": {"active": true, "physical": "000000000000000000000003", "logical": ["000000000000000000000004"], "mappings": [{"logicalInterfaceId": "000000000000000000000004", "propertyMappings": {"status": {"bar": "$event.bar"}}}]}}
POST /interface-definitions {"kind": "schema", "id": "000000000000000000000005", "definition": {"name": "r", "content": "{\"type\":\"object\",\"properties\":{\"one\":{\"type\":\"object\",\"$logicalInterfaceRef\":\"000000000000000000000004\"}}}"}}
POST /interface-definitions {"kind": "type", "id": "thing/room", "definition": {"active": true, "thing": {"name": "Room", "schema": "000000000000000000000005"}, "logical": ["000000000000000000000004"], "mappings": [{"logicalInterfaceId": "000000000000000000000004", "propertyMappings": {"one": {"bar": "$event.bar"}}}]}}
POST /interface-definitions {"kind": "thing", "id": "room:r1", "definition": {"parts": {"one": {"type": "device", "typeId": "pump", "id": "p1"}}}}
PUT /types/pump/schema {"schema": "{\"type\": \"object\"}", "on_invalid": "refuse"}
PUT /types/pump/decoder {"layout": "rpm:u16be", "events": ["packed"]}
PATCH /devices/pump/p2 {"disabled": true}
POST /revocations {"serial": "4711", "key": "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef", "reason": "cessation"}
POST /revocations {"serial": "4712", "key": "fedcba9876543210fedcba9876543210fedcba9876543210fedcba9876543210", "reason": "key-compromise"}
POST /revocations {"fingerprint": "abababababababababababababababababababababababababababababababab", "reason": "cessation"}
POST /registered-certificates {"items": [{"type": "pump", "id": "p1", "fingerprint": "cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd"}]}
POST /locks {"kind": "address", "target": "192.0.2.0/24", "reason": "a scanner"}
POST /locks {"kind": "principal", "target": "device:pump:p2", "reason": "stolen"}
`

// homeRequests do the same for what only a plain organisation has.
const homeRequests = `
PATCH /rules {"rules": [{"action": "subscribe", "filter": "news/#"}]}
POST /types {"id": "plug", "mapping": {"events": ["tele/{device}/{event}"], "register": 10}}
POST /users {"name": "planteddora@example.com", "clients": ["phone"], "rules": [{"action": "publish", "filter": "tele/#"}]}
PATCH /users/planteddora@example.com/limits {"client.queue_full": "refuse"}
POST /types {"id": "lora", "mapping": {"preset": "chirpstack", "adopt": ["tags.site"]}}
POST /types {"id": "gauge", "mapping": {"preset": "chirpstack", "where": "model = 'PP-7'"}}
POST /users {"name": "old", "metadata": {"tenant": "planteddora@example.com"}}
PATCH /users/old {"disabled": true}
`

// plantOrganisations creates the organisation plant1, and fills it and plain1. It returns their secrets.
func plantOrganisations(d *fixture.Installation) (secrets []string) {
	d.T.Helper()
	d.API.Call(http.MethodPost, "/orgs", keepmq.NewOrg{ID: "plant1", Name: "Plant"}, nil)
	secrets = append(apply(d, "plant1", plantRequests), apply(d, "plain1", homeRequests)...)
	for topic, payload := range map[string]string{"a b/ü&1": "\x00\xff", "tele/lamp/STATE": `{"by":"plantederik@example.com","w":3}`} {
		d.API.Call(http.MethodPost, "/orgs/plain1/retained/message", keepmq.NewRetainedMessage{
			Topic: topic, QOS: 1, Payload: []byte(payload), ResponseTopic: "answers", UserProperties: []keepmq.UserProperty{{Key: "a", Value: "b"}},
		}, nil)
	}
	d.Org = "plain1"
	d.Recorded("plug:lamp", "w", 1)
	d.Org = "plant1"
	at := time.Now().Add(-time.Hour).UTC().Format("2006-01-02T15:04:05")
	d.File("past.csv", "time,device,channel,value\n"+
		at+".123456789Z,pump:p1,count,9007199254740993\n"+
		at+"Z,pump:p1,note,\"'=1,\n2\"\n"+
		at+"Z,pump:p2,bar,2.5\n")
	d.Typed("history import past.csv", "Imported 3 readings")
	d.API.Push("plant1", "fw", "2", []byte("second in name, first in time"))
	d.API.Push("plant1", "fw", "1", []byte("latest"))
	apply(d, "plant1", `POST /artifact-retention {"name": "fw", "versions": 5}`)
	return append(secrets, d.User.Password, "PlantedRoutePassword", "PlantedChatSecret")
}
