package access

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/integration/compat"
	"github.com/keepmq/keepmq/internal/integration/compat/cloudmqtt"
	"github.com/keepmq/keepmq/internal/integration/compat/watson"
)

// A route is a path with {placeholders}, and the names of its query parameters.
type route struct {
	path   string
	params []string
}

// commonParams is tried on the routes that do not declare their parameters.
var commonParams = []string{"org", "type", "id", "typeId", "deviceId", "device", "channel", "query", "match[]"}

// discover returns addresses for every GET route of the APIs and every page of the console.
// It leaves out those that show the owner nothing, or the same as another of the same path.
func (s *site) discover(owner *account) []string {
	var addresses []string
	for _, r := range s.routes(owner) {
		for _, from := range []source{s.hall, s.yard} {
			values := s.values(from)
			for _, path := range s.expand(owner, r.path, values) {
				addresses = append(addresses, path+query(r.params, values), path+query(onlyOrg(r.params), values))
			}
		}
	}
	slices.Sort(addresses)
	addresses = slices.Compact(addresses)

	// Follow the links of pages too, but only a few that differ in nothing but IDs.
	var requests []string
	shown := map[[2]string]bool{} // by path and body
	tried, alike := map[string]bool{}, map[string]int{}
	for i := 0; i < len(addresses); i++ {
		address := addresses[i]
		shape := generatedID.ReplaceAllString(address, "ID")
		if tried[address] || isPage(address) && alike[shape] == maxAlike {
			continue
		}
		tried[address] = true
		alike[shape]++
		answer := s.send(owner.newRequest(http.MethodGet, address, nil))
		path, _, _ := strings.Cut(address, "?")
		useful := answer.status == http.StatusOK || answer.status == http.StatusForbidden // but perhaps not to the operator
		if key := [2]string{path, answer.body}; useful && !shown[key] {
			shown[key] = true
			requests = append(requests, address)
		}
		addresses = append(addresses, answer.links()...)
	}
	return requests
}

// maxAlike bounds the items of one list that are requested. It has room for all deliveries
// to the owner's webhook.
const maxAlike = 6

var generatedID = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f-]{27}|a-[a-z0-9]{6}-[a-z0-9]{10}|/named/[^?]+|/clients/one\?client=.+|\d+`)

// routes reads the GET routes from the OpenAPI document, the tables of the compatible
// APIs, and the source of the remaining handlers.
func (s *site) routes(owner *account) []route {
	var document struct {
		Paths map[string]struct {
			Get *struct{ Parameters []struct{ Name, In string } }
		}
	}
	owner.call(http.MethodGet, "/api/v1/openapi.json", nil, &document)
	var all []route
	for _, path := range slices.Sorted(maps.Keys(document.Paths)) {
		operation := document.Paths[path].Get
		if operation == nil {
			continue
		}
		r := route{path: "/api/v1" + path}
		for _, p := range operation.Parameters {
			if p.In == "query" {
				r.params = append(r.params, p.Name)
			}
		}
		all = append(all, r)
	}

	unused := new(registry.Registry) // only the tables of routes are read
	instance, account := cloudmqtt.Faces(cloudmqtt.Config{Registry: unused})
	for _, face := range []compat.Face{watson.Face(watson.Config{Registry: unused}), instance, account} {
		for _, r := range face.Routes {
			if r.Method == http.MethodGet {
				all = append(all, route{face.Base + r.Path, []string{"typeId", "deviceId"}})
			}
		}
	}

	for _, file := range []string{"web/api/routes.go", "web/console/routes.go", "ota/deviceapi/ota.go"} {
		text, err := os.ReadFile("../../../internal/" + file)
		require.OK(s.t, err)
		source := strings.ReplaceAll(string(text), `"+base+"`, "/api/v1")
		found := handledGET.FindAllStringSubmatch(source, -1)
		if len(found) == 0 {
			s.t.Fatalf("%s has no routes", file)
		}
		for _, m := range found {
			path := strings.ReplaceAll(m[1], "{$}", "")
			if !static.MatchString(path) {
				all = append(all, route{path, commonParams})
			}
		}
	}
	return all
}

var (
	handledGET = regexp.MustCompile(`Handle(?:Func)?\("GET (/[^"]*)"`)
	// static matches the API's reference and the manual, which are large and the same for everybody.
	static = regexp.MustCompile(`^/api/v1/(openapi\.json)?$|^/manual`)
)

// values returns what to put in for placeholders and parameters, to ask about a source.
func (s *site) values(from source) map[string][]string {
	typ, id, _ := strings.Cut(from.name, ":")
	values := map[string][]string{
		"org": {s.org}, "device": {from.name}, "channel": {"celsius"}, "all": {"true"}, "values": {"true"}, "format": {"csv"},
		"query": {`{channel=~".+"}`}, "match[]": {`{channel=~".+"}`}, "endpoint...": {"query", "series", "label/channel/values"},
		"version": {"1"}, "kind": {"device"}, "topic": {from.topic}, "action": {"publish"}, "who": {"user:" + userName},
	}
	if s.profile == profile.IoT2 {
		maps.Copy(values, map[string][]string{
			"type": {typ}, "id": {id}, "typeId": {typ}, "deviceId": {id}, "device": {id}, "event": {"status"}, "interface": {"IPump"},
			"who": {"device:" + from.name}, "client": {from.login.client}, "shadow": {"wifi"},
		})
	}
	return values
}

// query returns a query string with those of params that have a value.
func query(params []string, values map[string][]string) string {
	q := url.Values{}
	for _, name := range params {
		if len(values[name]) > 0 {
			q.Set(name, values[name][0])
		}
	}
	if len(q) == 0 {
		return ""
	}
	return "?" + q.Encode()
}

func onlyOrg(params []string) []string {
	if slices.Contains(params, "org") {
		return []string{"org"}
	}
	return nil
}

// expand fills in the placeholders of a path, from left to right. The candidates are the
// known values and the items that the owner finds in the list above the placeholder.
func (s *site) expand(owner *account, path string, values map[string][]string) []string {
	before, rest, found := strings.Cut(path, "{")
	if !found {
		return []string{path}
	}
	name, after, _ := strings.Cut(rest, "}")
	candidates := values[name]
	if name == "id" || len(candidates) == 0 {
		listed := s.listed(owner, strings.TrimSuffix(before, "/"), name)
		most := 1
		if name == "delivery" {
			most = maxAlike
		}
		candidates = slices.Concat(candidates, listed[:min(len(listed), most)])
	}
	var all []string
	for _, value := range candidates {
		all = append(all, s.expand(owner, before+value+after, values)...)
	}
	return all
}

// listed returns the identifiers of the items in the list at an address, if it is one.
func (s *site) listed(owner *account, address, placeholder string) []string {
	if isPage(address) {
		return nil // links lead to those pages
	}
	if address == "/api/v1/incidents" {
		address += "?org=" + s.org
	}
	var list struct{ Items, Results []object }
	body := []byte(s.send(owner.newRequest(http.MethodGet, address, nil)).body)
	if json.Unmarshal(body, &list) != nil && json.Unmarshal(body, &list.Items) != nil {
		return nil
	}
	var all []string
	for _, item := range slices.Concat(list.Items, list.Results) {
		for _, field := range []string{placeholder, "id", "name", "key", "username"} {
			if id, ok := item[field].(string); ok {
				all = append(all, url.PathEscape(id))
				break
			}
		}
	}
	return all
}
