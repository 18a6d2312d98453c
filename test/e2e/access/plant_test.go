package access

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/profile"
)

// plant puts the markers into the organisation's data, as its owner and its devices do.
func (s *site) plant(owner *account) {
	s.plantRecords(owner)
	s.plantOtherTenant()
	var trace struct{ ID string }
	owner.call(http.MethodPost, s.path("/traces"), object{"address": "127.0.0.0/8", "payloads": true}, &trace)
	s.plantMessages(owner)
	owner.call(http.MethodDelete, s.path("/traces/"+trace.ID), nil, nil)
	s.plantDownload(owner)
}

func (s *site) plantRecords(owner *account) {
	var key struct{ Key, Token string }
	owner.call(http.MethodPost, s.path("/apps"), object{"name": keyName}, &key)
	s.addSecret("an API key's token", key.Token)
	var invitation struct{ Code string }
	owner.call(http.MethodPost, s.path("/invitations"), object{"email": memberAddress + "@example.com", "by_mail": false}, &invitation)
	s.addSecret("an invitation's code", invitation.Code)
	var token struct{ Token string }
	owner.call(http.MethodPost, s.path("/artifact-tokens"), object{"label": "factory", "names": "*"}, &token)
	s.addSecret("a download token", token.Token)
	owner.call(http.MethodPost, s.path("/locks"), object{"kind": "address", "target": "192.0.2.0/24", "reason": lockReason}, nil)

	var incident struct{ ID string }
	owner.call(http.MethodPost, "/api/v1/incidents?org="+s.org, object{"title": "A leak", "credential": key.Key}, &incident)
	owner.call(http.MethodPost, "/api/v1/incidents/"+incident.ID+"/notes?org="+s.org, object{"text": incidentNote}, nil)
}

// plantOtherTenant makes an organisation with the same names, of which nobody is a member.
func (s *site) plantOtherTenant() {
	other := "/api/v1/orgs/" + s.createOrg()
	s.operator.call(http.MethodPatch, other+"/recording", object{"enabled": true}, nil)
	s.operator.call(http.MethodPost, other+"/groups", object{"id": "hall", "description": otherTenant}, nil)
	s.operator.call(http.MethodPost, other+"/alarm-rules", object{"name": otherTenant, "channel": "celsius", "above": 8}, nil)
	s.operator.call(http.MethodPost, other+"/dashboards", object{"name": otherTenant, "sharing": object{"audience": "org"}}, nil)
	s.operator.call(http.MethodPost, other+"/apps", object{"name": otherTenant}, nil)
}

// plantDashboard shares a dashboard with everybody that shows each source, and all devices at once.
func (s *site) plantDashboard(owner *account) {
	panels := []object{{"kind": "alarms"}, {"kind": "table", "sources": []object{{"channel": "celsius"}, {"channel": "note"}}}}
	for _, from := range []source{s.hall, s.yard} {
		sources := []object{{"device": from.name, "channel": "celsius"}, {"device": from.name, "channel": "note"}}
		panels = append(panels, object{"kind": "value", "title": from.name, "sources": sources})
	}
	owner.call(http.MethodPost, s.path("/dashboards"), object{"name": "Site", "panels": panels, "sharing": object{"audience": "org"}}, nil)
}

func (s *site) plantMessages(owner *account) {
	rule := object{"name": "Warm", "channel": "celsius", "above": 8, "severity": "high"}
	owner.call(http.MethodPost, s.path("/alarm-rules"), rule, nil)
	if s.profile == profile.IoT2 {
		s.configureState(owner)
		rule = object{"name": yardRule, "channel": "celsius", "below": -50, "device": s.yard.name}
		owner.call(http.MethodPost, s.path("/alarm-rules"), rule, nil)
	}

	s.plantDashboard(owner)
	// Every message fails, so the route's list holds those of all devices.
	owner.call(http.MethodPost, s.path("/routes"), object{"name": "failing", "from": "#", "where": "1", "to": "https://localhost/"}, nil)

	// A number with a comma raises an alert that names its field.
	hall, yard := s.connect(s.hall.login), s.connect(s.yard.login)
	hall.publish(s.hall.topic, fmt.Sprintf(`{"celsius":%s,"note":%q,%q:"1,5"}`, hallReading, hallText, hallField))
	yard.publish(s.yard.topic, fmt.Sprintf(`{"celsius":%s,"note":%q}`, yardReading, yardText))
	if s.profile == profile.IoT2 {
		for device, text := range map[*mqttClient]string{hall: hallLog, yard: yardLog} {
			device.publish("iotdevice-1/mgmt/manage", `{"d":{"lifetime":0}}`)
			device.publish("iotdevice-1/add/diag/log", fmt.Sprintf(`{"d":{"message":%q,"severity":1}}`, text))
		}
		for device, text := range map[string]string{"halldevice": hallCommand, yardDevice: yardCommand} {
			owner.call(http.MethodPost, s.path("/commands"), object{"devices": []string{"pump:" + device}, "name": "queued", "payload": text}, nil)
		}
		for device, text := range map[string]string{"halldevice": hallDesired, yardDevice: yardDesired} {
			owner.call(http.MethodPatch, s.path("/devices/pump/"+device+"/desired-state"), object{"desired": object{"password": text}}, nil)
			owner.call(http.MethodPatch, s.path("/devices/pump/"+device+"/shadows/wifi"), object{"desired": object{"password": text}}, nil)
		}
		owner.mqtt.publish("iot-2/type/pump/id/halldevice/cmd/say/fmt/text", hallCommand)
		owner.mqtt.publish("iot-2/type/pump/id/"+yardDevice+"/cmd/say/fmt/text", yardCommand)
	}

	var alarms struct{ Items []struct{ ID, Device string } }
	var alerts struct{ Items []struct{ ID, Rule string } }
	require.Eventually(s.t, timeout, "two alarms and a notice", func() bool {
		owner.call(http.MethodGet, s.path("/alarms"), nil, &alarms)
		owner.call(http.MethodGet, s.path("/alerts"), nil, &alerts)
		s.alerts = nil
		for _, a := range alerts.Items {
			if a.Rule == "alarm.high" || a.Rule == "history.input" {
				s.alerts = append(s.alerts, a.ID)
			}
		}
		return len(alarms.Items) == 2 && len(s.alerts) == 3
	})
	for _, a := range alarms.Items {
		if a.Device == s.hall.name {
			s.alarm = a.ID
		} else {
			s.otherAlarm = a.ID
		}
	}
	for _, ack := range []struct{ id, comment string }{{s.otherAlarm, yardComment}, {s.alarm, hallComment}} {
		owner.call(http.MethodPost, s.path("/alarms/"+ack.id+"/acknowledge"), object{"comment": ack.comment}, nil)
		require.Eventually(s.t, timeout, "the comment", func() bool { return hasPrefix(owner.placesOf(marker{text: ack.comment}), viaMQTT) })
	}
}

// configureState has the last events kept, and their notes made into a state of the device.
func (s *site) configureState(owner *account) {
	owner.call(http.MethodPut, "/api/v0002/config/lec", object{"enabled": true, "ttlDays": 1}, nil)
	create := func(path string, in any) string {
		var made struct{ ID string }
		owner.call(http.MethodPost, "/api/v0002/draft"+path, in, &made)
		return made.ID
	}
	var form bytes.Buffer
	w := multipart.NewWriter(&form)
	require.OK(s.t, w.WriteField("name", "note"))
	file, err := w.CreateFormFile("schemaFile", "note.json")
	require.OK(s.t, err)
	_, err = io.WriteString(file, `{"type":"object","properties":{"note":{"type":"string"}}}`)
	require.OK(s.t, err)
	require.OK(s.t, w.Close())
	schema := create("/schemas", rawBody{w.FormDataContentType(), form.String()})

	event := create("/event/types", object{"name": "status", "schemaId": schema})
	physical := create("/physicalinterfaces", object{"name": "pump"})
	logical := create("/logicalinterfaces", object{"name": "pump", "alias": "IPump", "schemaId": schema})
	create("/physicalinterfaces/"+physical+"/events", object{"eventId": "status", "eventTypeId": event})
	create("/logicalinterfaces/"+logical+"/rules", object{"name": "always", "condition": "$exists($state.note)"})
	create("/device/types/pump/physicalinterface", object{"id": physical})
	create("/device/types/pump/logicalinterfaces", object{"id": logical})
	create("/device/types/pump/mappings", object{
		"logicalInterfaceId": logical, "notificationStrategy": "on-every-event",
		"propertyMappings": object{"status": object{"note": "$event.note"}},
	})
	owner.call(http.MethodPatch, "/api/v0002/draft/device/types/pump", object{"operation": "activate-configuration"}, nil)
}

func (s *site) plantDownload(owner *account) {
	content := s.path("/artifacts/fw/1/content")
	owner.call(http.MethodPut, fmt.Sprintf("%s?sha256=%x", content, sha256.Sum256([]byte(firmware))), rawBody{"application/octet-stream", firmware}, nil)
	download := owner.newRequest(http.MethodGet, content, nil)
	download.Header.Set("User-Agent", downloadAgent)
	s.send(download)
	require.Eventually(s.t, timeout, "the download's webhook", func() bool { return strings.Contains(s.hooks.received(owner.hook), downloadAgent) })
}
