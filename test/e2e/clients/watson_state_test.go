package clients

import (
	"fmt"
	"net/http"
	"testing"
)

// factsState is what the SDK of the Watson IoT Platform gets of interfaces and states.
var factsState = map[string]string{
	"schema":              `["event.json","json-schema","event.json","draft",24]`,
	"schemas":             `["event schema",1,["t","h"]]`,
	"event types":         `["readings",[true]]`,
	"physical interfaces": `["sensors",1,["tevt"]]`,
	"logical interfaces":  `["IThermometer",1]`,
	"schema in use":       `409`,
	"not valid":           `["CUDIM0303I",1]`,
	"mappings":            `[["on-state-change"],{"tevt":{"temperature":"($event.t - 32) / 1.8"}}]`,
	"interfaces of type":  `[true,[true]]`,
	"types of interface":  `["TSensor"]`,
	"rules":               `[["hot","$state.temperature > $instance.metadata.max",{"when":"every-time"}]]`,
	"differences":         `["changed","added","added","added","added","added","added"]`,
	"activated":           `[{"id":"CUDIM0300I","properties":["Device Type","TSensor"]},[]]`,
	"no differences":      `null`,
	"active":              `[["event schema","active",true],["readings","active",true],["sensors","active",true],["thermometers","active",true]]`,
	"active parts":        `[["t","h"],1,"active",1,1,"active",1]`,
	"before any event":    `{"temperature":0}`,
	"told":                `["state","TSensor","s1",true,{"temperature":20}]`,
	"told again":          `["state","TSensor","s1",true,{"temperature":100}]`,
	"rule":                `["rule",true,true,"device","TSensor","s1",{"temperature":100}]`,
	"error":               `["error","TSensor","s1","property \"temperature\": the expression yields nothing","tevt"]`,
	"state":               `[{"temperature":100},404]`,
	"deactivated":         `["CUDIM0300I",404]`,
	"in one go":           `["more",3,"never"]`,
	// How the SDK makes calls, and what only an older version of the API had.
	"not called": `["constructor","constructor","getDeviceTypeDeployedConfiguration","getRulesForLogicalInterface","workWithActive","workWithDraft"]`,
}

func TestWatsonState(t *testing.T) {
	t.Parallel()
	const domain = "iot.localhost"
	to, file := receive(t, domain)
	s := start(t, "--config", file)
	o := s.org(t, "iot-2")
	var made struct{ Key, Token string }
	o.call(t, http.MethodPost, o.path("/apps"), map[string]string{"role": "owner"}, &made)
	app := account{"a:" + o.id + ":state", made.Key, made.Token}
	p := node(t, s, map[string]any{"domain": domain, "org": o.id, "app": app, "receiver": to.URL}, "-r", "./point.cjs", "watson-state.mjs")
	same(t, "the action of the rule", to.next(t), "POST /s1 : it has 100")
	var states struct {
		Items []struct {
			Alias  string
			Values map[string]float64
		}
	}
	o.call(t, http.MethodGet, o.path("/devices/TSensor/s1/states"), nil, &states)
	same(t, "in our own API", fmt.Sprint(states.Items), "[{IThermometer map[temperature:100]}]")
	if _, err := fmt.Fprintln(p.input, "go on"); err != nil {
		t.Fatal(err)
	}
	p.check(factsState)
}
