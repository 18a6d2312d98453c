package api_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A zeroSchema is what decides the fate of a field's zero value.
type zeroSchema struct {
	Ref         string `json:"$ref"`
	ZeroIsValue bool   `json:"x-zero-is-a-value"`
	Type        any
	Default     any
	Description string
	Enum        []any
	Minimum     float64
	MinLength   int
	Properties  map[string]*zeroSchema
	Items       *zeroSchema
}

func (s *zeroSchema) acceptsZero() bool {
	return s.Minimum <= 0 && s.MinLength == 0 && (s.Enum == nil || slices.Contains(s.Enum, any("")))
}

var (
	namesDefault = regexp.MustCompile(`(?i)default|absent`)
	namesZero    = regexp.MustCompile(`\b0\b`)
)

// fault says how an explicit zero would be lost, or returns "". omitted says that the Go client leaves it out.
func (s *zeroSchema) fault(omitted bool) string {
	isNumber := s.Type == "integer" || s.Type == "number"
	switch {
	case !s.acceptsZero():
		return ""
	case s.Default != nil && !s.ZeroIsValue:
		return `its default replaces an explicit zero; make it a pointer with nullable:"true", or refuse zero with a minimum`
	case s.ZeroIsValue && omitted:
		return `the Go client cannot send its zero; add nullable:"true"`
	case isNumber && !s.ZeroIsValue && namesDefault.MatchString(s.Description) && !namesZero.MatchString(s.Description):
		return "it has a default, and does not say what 0 does: " + s.Description
	}
	return ""
}

// releasedZeros are the exceptions that released types force. Do not add to them.
var releasedZeros = []string{
	// The server keeps their zero, and a Go program sends it with client.WithFields, or as known_only.
	"AlarmRule.above", "AlarmRule.below", "AlarmRule.rate",
	"Place.accuracy", "Place.elevation", "ServiceGives.limited", "TeamGives.limited",
	"ServiceGives.description", "TeamGives.description",
	"Mapping.register", "NewInvitation.by_mail", "RouteSample.payload", "list-ending-certificates?expires_within",
	"RouteChange.batch_size", "RouteChange.ca", "RouteChange.certificate", "RouteChange.delivery", "RouteChange.extensions",
	"RouteChange.fields", "RouteChange.from", "RouteChange.key", "RouteChange.layout", "RouteChange.password",
	"RouteChange.region", "RouteChange.sasl", "RouteChange.scope", "RouteChange.table", "RouteChange.to",
	"RouteChange.token_url", "RouteChange.transform", "RouteChange.username", "RouteChange.where",
	// Their zero can mean nothing but the default.
	"NewIssuer.ca", "NewIssuer.client_id_claim", "NewIssuer.disabled", "NewIssuer.discover", "NewIssuer.jwks_url",
	"NewIssuer.unregistered",
	"list-retained?filter",
}

// No request has a field or parameter whose explicit 0, false or "" becomes something else in silence.
func TestExplicitZerosSurvive(t *testing.T) {
	var doc struct {
		Paths map[string]map[string]struct {
			OperationID string
			Parameters  []struct {
				Name   string
				Schema *zeroSchema
			}
			RequestBody struct {
				Content map[string]struct{ Schema *zeroSchema }
			}
		}
		Components struct{ Schemas map[string]*zeroSchema }
	}
	start(t).ask(t, anonymous, "GET", "/api/v1/openapi.json", nil).is(t, 200).into(t, &doc)
	types, err := os.ReadFile("../../../client/types.go")
	require.OK(t, err)
	omitted := map[string]bool{} // by Type.Field
	for line := range said(types) {
		words := strings.Fields(line)
		omitted[words[0]] = strings.Contains(line, "omitzero") && slices.Contains([]string{"string", "int64", "float64", "bool"}, words[1])
	}

	faults, seen := map[string]string{}, map[string]bool{}
	var walk func(*zeroSchema)
	walk = func(s *zeroSchema) {
		if s == nil {
			return
		}
		walk(s.Items)
		name := strings.TrimPrefix(s.Ref, "#/components/schemas/")
		if name == "" || seen[name] {
			return
		}
		seen[name] = true
		for field, p := range doc.Components.Schemas[name].Properties {
			faults[name+"."+field] = p.fault(omitted[camel(name)+"."+camel(field)])
			walk(p)
		}
	}
	for _, item := range doc.Paths {
		for _, o := range item {
			walk(o.RequestBody.Content["application/json"].Schema)
			for _, p := range o.Parameters {
				faults[o.OperationID+"?"+p.Name] = p.Schema.fault(true)
			}
		}
	}
	for _, name := range releasedZeros {
		if faults[name] == "" {
			t.Errorf("%s needs no exception any more", name)
		}
		delete(faults, name)
	}
	for name, fault := range faults {
		if fault != "" {
			t.Errorf("%s: %s", name, fault)
		}
	}
}

func TestRegisterZeroRegistersNobody(t *testing.T) {
	type object = map[string]any
	f := start(t)
	f.ask(t, f.admin, "POST", "/api/v1/orgs", object{"id": "plain1", "profile": "plain"}).is(t, 201)
	var got struct{ Mapping object }
	in := object{"id": "meter", "mapping": object{"events": []string{"site/{device}"}, "register": 0}}
	f.ask(t, f.admin, "POST", "/api/v1/orgs/plain1/types", in).is(t, 201).into(t, &got)
	if got.Mapping["known_only"] != true {
		t.Errorf("register 0 became %v", got.Mapping)
	}
}
