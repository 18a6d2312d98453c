package edge

import "testing"

func TestStolenGatewayNamesThePlant(t *testing.T) {
	s := newSite(t)
	s.configure("sources: [{name: old, address: 'mqtts://broker.invalid', username: ann, password_file: ann.txt, points: [{name: p, topic: t}]}]").ends(0)
	s.configure(`sources:
- {name: press, address: 'opc.tcp://press.invalid', username: edge, password_file: press, fingerprint: '%064d', points: [{name: p, node: i=1}]}
- {name: oven, address: 'opc.tcp://oven.invalid', security: none, points: [{name: p, node: i=1}]}
- {name: meter, address: 'modbus://meter.invalid', points: [{name: p, holding: 0}]}`, 0).ends(0)
	s.write("edge-data/opcua.der", "abc")
	s.agent("--no-remote-config")
	s.status(`"progress":"rolled-back"`)
	s.shows(s.org+"/edge", `"progress":"rolled-back"`) // the report is stored
	s.keepmq("explain", "reach", "pump-7").ends(0, `press +opc.tcp://press.invalid +edge +secrets/press +opcua.pem +2`,
		`old +mqtts://broker.invalid +ann +secrets/ann.txt +1`)
	s.api.Call("POST", "/incidents?org="+s.server.Org, map[string]string{"title": "Stolen", "credential": "pump-7"}, nil)
	for _, flag := range []string{"--dry-run", "--yes"} {
		s.keepmq("incident", "contain", flag).ends(0, "Change the password of edge at opc.tcp://press.invalid.*secrets/press",
			"Change the password of ann at mqtts://broker.invalid", "Remove the certificate .*A9993E364706816ABA3E25717850C26C9CD0D89D.* opc.tcp://press.invalid trusts.*opcua.pem",
			"off the network of opc.tcp://oven.invalid", "off the network of modbus://meter.invalid")
	}
}
