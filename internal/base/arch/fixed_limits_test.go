package arch

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// fixedLimits names, for lines of the page of fixed limits, the constants whose values they
// must state. A line is known by its beginning: in a table, that of its first cell. Each entry
// lists packages below internal/, each followed by constants of it.
var fixedLimits = map[string]string{
	"The server holds":                         "iam/oauth: MaxRequests MaxRequestsFrom",
	"`temporarily_unavailable`":                "notify/alert: maxPerHour maxHighPerHour",
	"Metadata of a device":                     "iam/records: MaxMetadata",
	"A description field":                      "device/csvimport: maxInfo",
	"A device's connection log":                "device/presence: maxLog",
	"Applications with a stored":               "device/presence: maxApps",
	"Last events per device":                   "device/lastevent: MaxEvents maxName MaxDays",
	"Last events waiting":                      "device/lastevent: maxWaiting",
	"Diagnostic log":                           "device/mgmt: MaxLog maxEntries maxErrorCodes",
	"A command's payload":                      "device/command: MaxPayload",
	"Commands that one answer":                 "device/command: maxDevices maxQueueing",
	"Queued commands":                          "device/command: maxDeviceQueue smallPayload maxOrgBytes",
	"Ended commands":                           "device/command: keptDays maxDeviceHistory maxOrgHistory maxHistoryBytes",
	"Open rollouts":                            "ota/rollout: minOpen devicesPerOpen",
	"Declared commands":                        "device/command: maxDeclared MaxDeclaration",
	"Desired values":                           "device/desired/document: MaxBytes maxValues maxDepth maxKey",
	"Named shadows":                            "device/desired: maxShadows maxShadowName",
	"Groups":                                   "iam/records: MaxConditionGroups MaxGroupsOf iam/selector: MaxLength",
	"Locks":                                    "iam/records: MaxLocks",
	"Refusals that are remembered":             "mqtt/refusal: maxPerOrg",
	"Changes of its state":                     "device/desired: writesPerSecond writeBurst",
	"Messages about its state":                 "device/desired: readsPerSecond readBurst",
	"Deltas that":                              "device/desired: driftsPerMinute driftBurst",
	"Devices per management request":           "device/mgmt: MaxDevices",
	"Management requests":                      "device/mgmt: maxRequests",
	"Action bundles":                           "device/mgmt: maxBundles maxBundle maxActions",
	"A bulk request":                           "integration/compat/watson: maxBulk maxBulkItems",
	"Connection events waiting":                "integration/connevents: maxWaiting maxFailed",
	"Rules in one answer":                      "integration/compat/cloudmqtt: maxListed",
	"Valid certificates per device":            "iam/certificates: MaxCertificates MaxUnused",
	"Devices per enrolment token":              "iam/enrolment: MaxBatchDevices",
	"Batch tokens":                             "iam/enrolment: maxBatches",
	"Renewal after expiry":                     "pki/ca: RenewableDays",
	"External CAs":                             "iam/authorities: maxAuthorities",
	"Revocation lists | 1":                     "iam/authorities: maxLists maxList maxOfOrg",
	"Clients that wait for an OCSP":            "iam/authorities: askedAtOnce",
	"Devices that an external CA":              "iam/authorities: maxProvisioned",
	"Concurrent OCSP requests":                 "pki/ca: maxAsking pki/ca/ocsp: MaxRequest maxCertificates",
	"Schemas":                                  "device/twin: MaxItems maxSchema maxSchemas",
	"Parts of a schema":                        "base/safeschema: maxWeight",
	"Nesting of a schema":                      "base/safeschema: maxNesting",
	"Values of a state":                        "device/twin: maxFits",
	"Estimated memory":                         "device/twin: maxTypeMemory maxOrgMemory",
	"Problems that one validation":             "device/twin: maxProblems",
	"Events per physical interface":            "device/twin: maxEvents",
	"Logical interfaces per device type":       "device/twin: maxLogical maxRules",
	"Properties that one event sets":           "device/twin: maxProperties",
	"A device type's configuration":            "device/twin: maxTypeSize",
	"Thing types":                              "device/twin: maxThingTypes",
	"Parts per thing":                          "device/twin: maxParts maxWholes maxLevels",
	"An expression":                            "device/jsonata: MaxLength",
	"All expressions for one event":            "device/jsonata: maxSteps maxBytes",
	"An event;":                                "device/twin: maxEvent maxState maxDepth",
	"Waiting QoS 0 events":                     "device/twin: maxWaiting",
	"Actions, connectors, services":            "integration/forwarding: maxItems iam/applications: maxBridges",
	"Triggers per action":                      "integration/forwarding: maxWithin iam/applications: maxRoutes",
	"What variables add":                       "integration/forwarding: maxFilled",
	"Messages in one request":                  "integration/forwarding: atOnce maxBatch",
	"QoS 0 messages waiting":                   "integration/route/delivery: maxWaiting",
	"Messages in flight on a bridge":           "integration/bridge: window",
	"Writing to machines":                      "edge/plan: MaxOutputs edge/link: MaxWritable edge/agent: maxJournal",
	"YAML of an edge configuration":            "edge/plan: MaxSize maxExpanded maxNodes maxDepth maxKeys maxNames maxMistakes",
	"Templates of actions":                     "integration/forwarding: maxFilled",
	"`%u` and `%c`":                            "iam/records: MaxRules MaxFilter MaxClientID",
	"JSON bodies":                              "web/api: maxBody maxPaths maxDetails maxImportBatch maxTokens",
	"Events in the history":                    "telemetry/reading: maxValues MaxName MaxText",
	"Answers from other servers":               "notify/webhook: maxAnswer pki/ca/ocsp: MaxAnswer iam/oidc: maxAnswer",
	"Revocation lists | 8":                     "iam/authorities: maxList largeList",
	"History queries":                          "telemetry/history: MaxPoints",
	"Reach and incident reports":               "incident/exposure: maxDetailed maxListed maxTimeline",
	"Lists, such as":                           "iam: MaxLimit",
	"Exports of readings":                      "telemetry/history: parquetGroupRows",
	"Packet traces":                            "operations/packettrace: MaxEvents maxBytes maxPerOrg",
	"A PromQL request":                         "telemetry/history/prom: maxRegexParts wideClassParts",
	"A JSONata expression":                     "device/jsonata: maxPatterns",
	"Event schemas":                            "mqtt/eventschema: MaxTypes MaxText maxNames",
	"An event that is checked":                 "mqtt/eventschema: maxEvent maxWork bytesPerValue",
	"A JSON Schema":                            "base/safeschema: maxPatternParts maxPatternWork",
	"Values with `\"format\"":                  "base/safeschema: maxPatternParts",
	"The parameters of one action in a bundle": "device/mgmt: maxPatterns",
}

// The page of fixed limits is written by hand, and states the values that the code has.
func TestFixedLimits(t *testing.T) {
	t.Parallel()
	const page = "docs/reference/fixed-limits.md"
	text, err := os.ReadFile(path.Join(repository, page))
	require.OK(t, err)
	lines := strings.Split(string(text), "\n")
	constants := integerConstants(t)
	for start, names := range fixedLimits {
		i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(strings.TrimPrefix(line, "| "), start) })
		if i < 0 {
			t.Errorf("no line of %s begins with %q", page, start)
			continue
		}
		folder := ""
		for name := range strings.FieldsSeq(names) {
			if before, ok := strings.CutSuffix(name, ":"); ok {
				folder = "internal/" + before
				continue
			}
			value, ok := constants[folder+"."+name]
			if !ok {
				t.Errorf("%s has no constant %s that is made of plain numbers", folder, name)
			} else if !slices.Contains(figuresIn(lines[i]), value) {
				t.Errorf("%s.%s is %d, but %s:%d says: %s", folder, name, value, page, i+1, lines[i])
			}
		}
	}
}

var figure = regexp.MustCompile(`(\d+(?:,\d{3})*)(?: (KiB|MiB|million))?`)

// figuresIn returns the values of the numbers in a line, such as "1,000" and "8 KiB".
func figuresIn(line string) []int64 {
	units := map[string]int64{"": 1, "KiB": 1 << 10, "MiB": 1 << 20, "million": 1_000_000}
	var values []int64
	for _, match := range figure.FindAllStringSubmatch(line, -1) {
		if n, err := strconv.ParseInt(strings.ReplaceAll(match[1], ",", ""), 10, 64); err == nil {
			values = append(values, n*units[match[2]])
		}
	}
	return values
}

// integerConstants returns the package-level constants that name no others, by "folder.name".
func integerConstants(t *testing.T) map[string]int64 {
	values := map[string]int64{}
	for _, file := range sourceFiles(t) {
		if strings.HasSuffix(file.path, "_test.go") {
			continue
		}
		for _, declaration := range file.syntax.Decls {
			general, ok := declaration.(*ast.GenDecl)
			if !ok || general.Tok != token.CONST {
				continue
			}
			for _, spec := range general.Specs {
				spec := spec.(*ast.ValueSpec)
				for i, expression := range spec.Values {
					result, err := types.Eval(token.NewFileSet(), nil, token.NoPos, types.ExprString(expression))
					if err != nil || result.Value == nil || result.Value.Kind() != constant.Int {
						continue
					}
					values[path.Dir(file.path)+"."+spec.Names[i].Name], _ = constant.Int64Val(result.Value)
				}
			}
		}
	}
	return values
}
