package clients

import (
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"testing"
)

// factsREST is what both SDKs of the Watson IoT Platform get from the REST API.
var factsREST = map[string]string{
	"organisation":           `true`,
	"type":                   `["pump","Device","Pumps",{"manufacturer":"Acme"},{"floor":3}]`,
	"changed type":           `{"manufacturer":"Acme","model":"M1"}`,
	"types":                  `["pump"]`,
	"one type":               `"All pumps"`,
	"device":                 `[true,"their-token-1",{"serialNumber":"123","manufacturer":"Acme","model":"M1"}]`,
	"changed device":         `[null,{"serialNumber":"123","manufacturer":"Acme","model":"M1","fwVersion":"2"},{"b":1},true]`,
	"devices":                `["p1"]`,
	"locations":              `[[1,2],[3,4]]`,
	"not managed":            `404`,
	"many":                   `[["p2",true,true],["p3",true,true]]`,
	"pages":                  `[3,2,1,null]`,
	"deleted":                `[true]`,
	"log":                    `["hot",1,"AAE=","2026-01-02T03:04:05Z"]`,
	"error codes":            `[7]`,
	"last event":             `[1,"p1","status","json","number"]`,
	"connected":              `["Connected from 127.0.0.1 with MQTT 3.1.1"]`,
	"service":                `["dashboard","messaging","thirdParty"]`,
	"getActiveDevices":       `[true,1]`,
	"getHistoricalDataUsage": `[true,1]`,
	"getDataUsage":           `[true,1]`,
	"type in use":            `[409,"CUDRS0020E"]`,
	"gone":                   `404`,
	"wrong refusals":         `[]`,
}

var factsRESTWIoTP = map[string]string{
	"state":            `["connected","3.1.1"]`,
	"states":           `[[true],[true],[],[]]`,
	"group":            `["hall-1",["red"]]`,
	"in group":         `[["p2"],["p2"]]`,
	"groups":           `[["hall-1"],"hall-1","hall-1"]`,
	"groups of device": `["hall-1"]`,
	"roles":            `[[{"roleId":"PD_STANDARD_GW_DEVICE","roleStatus":1}],true]`,
	"blocked":          `0`,
	"rights":           `[["g1",0],["p1",1],["p2",1]]`,
	"not called":       `[]`,
}

var factsRESTIBMIoTF = map[string]string{
	"draft schema":             `["events",1,["t"]]`,
	"draft event type":         `["readings",1]`,
	"draft physical interface": `["sensors",1,["e"]]`,
	"draft logical interface":  `["thermometers",1]`,
	"draft type":               `[true,1,1,"draft",["older"]]`,
	"valid":                    `[]`,
	"active parts":             `["active",2,["t"],"readings",1,"sensors",1,1,"thermometers",1,1,"active"]`,
	"first state":              `{"temperature":0}`,
	"past events":              `[[404,true],[404,true],[404,true]]`,
	// TestManagementREST calls them.
	"not called": `["deleteDeviceManagementRequest","getAllDeviceManagementRequests",` +
		`"getDeviceManagementRequest","getDeviceManagementRequestStatus","getDeviceManagementRequestStatusByDevice","initiateDeviceManagementRequest"]`,
}

func TestWatsonREST(t *testing.T) {
	t.Parallel()
	// Node takes no certificate for "*" and a single label.
	const domain = "iot.localhost"
	file := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(file, []byte("domain: "+domain+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := start(t, "--config", file)
	for sdk, own := range map[string]map[string]string{"wiotp": factsRESTWIoTP, "ibmiotf": factsRESTIBMIoTF} {
		t.Run(sdk, func(t *testing.T) {
			t.Parallel()
			o := s.org(t, "iot-2")
			key := func(role string) account {
				var made struct{ Key, Token string }
				o.call(t, http.MethodPost, o.path("/apps"), map[string]string{"role": role}, &made)
				return account{"a:" + o.id + ":rest", made.Key, made.Token}
			}
			want := maps.Clone(factsREST)
			maps.Copy(want, own)
			node(t, s, map[string]any{"sdk": sdk, "domain": domain, "org": o.id, "app": key("owner"), "weak": key("PD_DEVICE_APP")}, "-r", "./point.cjs", "watson-rest.mjs").check(want)
		})
	}
}
