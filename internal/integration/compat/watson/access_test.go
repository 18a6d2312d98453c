package watson

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// devices makes devices of a type that is made with them.
func (f *fixture) devices(t testing.TB, class, typ string, ids ...string) {
	t.Helper()
	ctx := context.Background()
	must(t, second(f.registry.Devices.CreateDeviceType(ctx, root, records.DeviceType{Org: f.ours, ID: typ, Class: class})))
	for _, id := range ids {
		_, _, err := f.registry.Devices.CreateDeviceWith(ctx, root, records.Device{Org: f.ours, Type: typ, ID: id}, secret.New("token-of-"+id))
		must(t, err)
	}
}

// connects reports why a device would not be let in.
func (f *fixture) connects(client, token string) error {
	_, err := f.registry.Verifier.Verify(context.Background(), auth.Credentials{ClientID: client, HasUsername: true, Username: "use-token-auth", HasPassword: true, Password: secret.New(token)})
	return err
}

func TestBulk(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	f.devices(t, "", "pump", "there")
	in := []string{`{"typeId":"pump","deviceId":"there"}`, `{"typeId":"none","deviceId":"x"}`, `{"typeId":"pump","deviceId":"a b"}`,
		`{"typeId":"pump","deviceId":"own","authToken":"TheirToken1"}`, `{"typeId":"pump","deviceId":"own"}`, `{"typeId":"pump","deviceId":"x","metadata":7}`}
	for i := range 250 {
		in = append(in, fmt.Sprintf(`{"typeId":"pump","deviceId":"p%d"}`, i))
	}
	var out []bulkResult
	f.ask(t, who, "POST", "/bulk/devices/add", "["+strings.Join(in, ",")+"]").is(t, 202).into(t, &out)
	if len(out) != len(in) {
		t.Fatalf("%d results of %d", len(out), len(in))
	}
	for i, x := range out {
		if want := i == 3 || i > 5; x.Success != want || want != (x.Token != "") || want == (x.Message != "") {
			t.Errorf("%d: %+v", i, x)
		}
	}
	for id, token := range map[string]string{"own": "TheirToken1", "p249": out[255].Token} {
		if err := f.connects("d:ours00:pump:"+id, token); err != nil {
			t.Errorf("%s: %v", id, err)
		}
	}
	f.ask(t, who, "POST", "/bulk/devices/add", `[{"typeId":"pump","deviceId":"last"}]`).is(t, 201)
	f.ask(t, who, "PUT", "/bulk/devices/update", `[{"typeId":"pump","deviceId":"last","deviceInfo":{"model":"M"}}]`).is(t, 200)
	f.ask(t, who, "PUT", "/bulk/devices/update", `[{"typeId":"pump","deviceId":"none","deviceInfo":{"model":"M"}}]`).is(t, 202)
	f.ask(t, who, "POST", "/bulk/devices/remove", `[{"typeId":"pump","deviceId":"last"},{"typeId":"pump","deviceId":"never"}]`).is(t, 201)
	f.ask(t, who, "GET", "/device/types/pump/devices/last", nil).is(t, 404)
	f.ask(t, who, "POST", "/bulk/devices/add", "["+strings.Repeat(" ", 513<<10)+"]").is(t, 413)
	f.ask(t, who, "POST", "/bulk/devices/add", `{"typeId":"pump"}`).is(t, 400)
}

func TestGroups(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	f.devices(t, "", "pump", "p1", "p2")
	var g group
	f.ask(t, who, "POST", "/groups", `{"name":"hall-1","description":"Hall","searchTags":["red","wet"]}`).is(t, 201).into(t, &g)
	if g.ID != "hall-1" || len(g.Tags) != 2 {
		t.Errorf("made: %+v", g)
	}
	f.ask(t, who, "POST", "/groups", `{"name":"hall-1"}`).is(t, 409)
	f.ask(t, who, "POST", "/groups", `{"name":""}`).is(t, 400)
	f.ask(t, who, "POST", "/groups", `{"name":"x","searchTags":["a\nb"]}`).is(t, 400)
	f.ask(t, who, "POST", "/groups", `{"name":"Hall number two"}`).is(t, 201).into(t, &g)
	f.ask(t, who, "PUT", "/groups/"+g.ID, `{"name":"Hall 2"}`).is(t, 200).into(t, &g)
	if g.Name != "Hall 2" || len(g.Tags) != 0 {
		t.Errorf("changed: %+v", g)
	}
	var l list[group]
	f.ask(t, who, "GET", "/groups?searchTags=wet", nil).is(t, 200).into(t, &l)
	if len(l.Results) != 1 || l.Results[0].ID != "hall-1" {
		t.Errorf("found: %+v", l)
	}
	f.ask(t, who, "PUT", "/bulk/devices/hall-1/add", `[{"typeId":"pump","deviceId":"p1"},{"typeId":"pump","deviceId":"p2"}]`).is(t, 200)
	f.ask(t, who, "PUT", "/bulk/devices/hall-1/add", `[{"typeId":"pump","deviceId":"none"}]`).is(t, 404)
	f.ask(t, who, "PUT", "/bulk/devices/hall-1/remove", `[{"typeId":"pump","deviceId":"p1"}]`).is(t, 200)
	for _, path := range []string{"/bulk/devices/hall-1", "/bulk/devices/hall-1/ids"} {
		if a := f.ask(t, who, "GET", path, nil).is(t, 200); !strings.Contains(a.body, `"deviceId":"p2"`) || strings.Contains(a.body, `"p1"`) {
			t.Errorf("%s: %s", path, a.body)
		}
	}
	var r deviceRights
	f.ask(t, who, "GET", "/authorization/devices/d%3Aours00%3Apump%3Ap2", nil).is(t, 200).into(t, &r)
	if len(r.In) != 1 || r.In[0] != "hall-1" {
		t.Errorf("rights: %+v", r)
	}
	f.ask(t, who, "DELETE", "/groups/hall-1", nil).is(t, 200)
	f.ask(t, who, "GET", "/groups/hall-1", nil).is(t, 404)
}

// Who is blocked is out, and a gateway's role says whether it makes devices known.
func TestDeviceRights(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	f.devices(t, "", "pump", "p1")
	f.devices(t, records.ClassGateway, "gw", "g1")
	const pump, gateway = "/authorization/devices/d:ours00:pump:p1", "/authorization/devices/g:ours00:gw:g1"
	must(t, f.connects("d:ours00:pump:p1", "token-of-p1"))
	f.ask(t, who, "PUT", pump, `{"status":0}`).is(t, 200)
	if err := f.connects("d:ours00:pump:p1", "token-of-p1"); errs.CodeOf(err) != errs.Unauthenticated && errs.CodeOf(err) != errs.Denied || err == nil {
		t.Errorf("a blocked device is let in: %v", err)
	}
	f.ask(t, who, "PUT", pump, `{"status":1}`).is(t, 200)
	must(t, f.connects("d:ours00:pump:p1", "token-of-p1"))
	f.ask(t, who, "PUT", pump, `{"status":2}`).is(t, 400)
	f.ask(t, who, "PUT", pump+"/roles", `{"roles":[{"roleId":"PD_STANDARD_GW_DEVICE","roleStatus":1}]}`).is(t, 400) // it is no gateway

	for _, x := range []struct{ path, role string }{{gateway + "/roles", privilegedGateway}, {gateway + "/withroles", standardGateway}} {
		a := f.ask(t, who, "PUT", x.path, map[string]any{"roles": []role{{x.role, 1}}, "rolesToGroups": map[string]any{}}).is(t, 200)
		if !strings.Contains(a.body, `"rolesToGroups":{"`+x.role+`":["gw_def_res_grp:ours00:gw:g1"]}`) {
			t.Errorf("%s: %s", x.path, a.body)
		}
		d, err := f.registry.Devices.Device(context.Background(), root, f.ours, "gw", "g1")
		if must(t, err); d.Registers != (x.role == privilegedGateway) {
			t.Errorf("%s: registers is %v", x.role, d.Registers)
		}
	}
	// The group of a gateway has as many devices as are attached to it.
	f.ask(t, who, "POST", "/device/types", `{"id":"leaf"}`).is(t, 201)
	for _, id := range []string{"a", "b"} {
		_, _, err := f.registry.Devices.CreateDevice(context.Background(), root, records.Device{Org: f.ours, Type: "leaf", ID: id, Gateway: "gw:g1"})
		must(t, err)
	}
	got, bookmark := "", ""
	for range 4 {
		var l list[device]
		f.ask(t, who, "GET", "/bulk/devices/gw_def_res_grp:ours00:gw:g1?_limit=1&_bookmark="+bookmark, nil).is(t, 200).into(t, &l)
		for _, d := range l.Results {
			got += fmt.Sprint(d.ID, " of ", l.Meta.Total, " ")
		}
		if bookmark = l.Bookmark; bookmark == "" {
			break
		}
	}
	if got != "g1 of 3 a of 3 b of 3 " {
		t.Errorf("devices in the group of a gateway: %s", got)
	}
	for _, id := range []string{"d:ours00:gw:g1", "d:theirs:pump:p1", "d:ours00:pump", "pump", "g:ours00:gw:none"} {
		f.ask(t, who, "GET", "/authorization/devices/"+id, nil).is(t, 404)
	}
	if a := f.ask(t, who, "GET", "/authorization/devices", nil).is(t, 200); !strings.Contains(a.body, `"total_rows":4`) {
		t.Errorf("list: %s", a.body)
	}
	f.ask(t, who, "PUT", "/accesscontrol", `{"enable":true}`).is(t, 200)
	f.ask(t, who, "PUT", "/accesscontrol", `{"enable":false}`).is(t, 400)
}

// An API key that is made here works, with what it was given and no more.
func TestKeys(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	f.devices(t, "", "pump", "p1", "p2")
	f.ask(t, who, "POST", "/groups", `{"name":"hall-1"}`).is(t, 201)
	f.ask(t, who, "PUT", "/bulk/devices/hall-1/add", `[{"typeId":"pump","deviceId":"p1"}]`).is(t, 200)
	var k apiKey
	f.ask(t, who, "POST", "/authorization/apikeys", `{"comment":"dashboard","roles":["PD_VISUALIZATION_APP"]}`).is(t, 201).into(t, &k)
	made, at := key{k.Key, k.Token}, "/authorization/apikeys/"+k.Key
	f.ask(t, made, "GET", "/device/types/pump/devices/p2", nil).is(t, 200)
	f.ask(t, made, "DELETE", "/device/types/pump/devices/p2", nil).is(t, 403)
	f.ask(t, who, "PUT", at+"/role", `{"roles":["PD_OPERATOR_APP"],"rolesToGroups":{"PD_OPERATOR_APP":["hall-1"]}}`).is(t, 200)
	f.ask(t, made, "GET", "/device/types/pump/devices/p1", nil).is(t, 200)
	f.ask(t, made, "GET", "/device/types/pump/devices/p2", nil).is(t, 404)
	// Other groups are not there for it, not even as the place where a page begins.
	f.ask(t, who, "POST", "/groups", `{"name":"a-hall"}`).is(t, 201)
	f.ask(t, who, "PUT", "/bulk/devices/a-hall/add", `[{"typeId":"pump","deviceId":"p1"}]`).is(t, 200)
	if a := f.ask(t, made, "GET", "/authorization/devices/d:ours00:pump:p1", nil).is(t, 200); !strings.Contains(a.body, `"groups":["hall-1"]`) {
		t.Errorf("the groups of a device: %s", a.body)
	}
	if a := f.ask(t, made, "GET", "/groups?_limit=1", nil).is(t, 200); !strings.Contains(a.body, `"id":"hall-1"`) || strings.Contains(a.body, "bookmark") {
		t.Errorf("groups: %s", a.body)
	}
	f.ask(t, who, "PUT", at+"/roles", `{"roles":["PD_VISUALIZATION_APP"]}`).is(t, 200) // its groups stay
	f.ask(t, made, "GET", "/device/types/pump/devices/p2", nil).is(t, 404)
	f.ask(t, who, "PUT", at+"/roles", `{"rolesToGroups":{"PD_VISUALIZATION_APP":[]}}`).is(t, 200) // none, and not all
	f.ask(t, made, "GET", "/device/types/pump/devices/p2", nil).is(t, 404)
	if a := f.ask(t, who, "GET", at+"/roles", nil).is(t, 200); strings.TrimSpace(a.body) != `{"roles":["PD_VISUALIZATION_APP"],"rolesToGroups":{"PD_VISUALIZATION_APP":[]}}` {
		t.Errorf("roles: %s", a.body)
	}
	f.ask(t, who, "PUT", at+"/roles", `{"roles":["a","b"]}`).is(t, 400)
	f.ask(t, who, "PUT", at+"/roles", `{"roles":["a"],"rolesToGroups":{"b":[]}}`).is(t, 400)
	f.ask(t, who, "PUT", at+"/roles", `{"roles":["nothing"]}`).is(t, 404)
	f.ask(t, who, "PUT", at, `{"status":0}`).is(t, 200)
	f.ask(t, made, "GET", "/", nil).is(t, 401)
	f.ask(t, who, "DELETE", at, nil).is(t, 204)
	if a := f.ask(t, who, "GET", "/authorization/apikeys", nil).is(t, 200); strings.Contains(a.body, `"token"`) || strings.Contains(a.body, k.Key) {
		t.Errorf("list: %s", a.body)
	}
}

// People are invited; they belong to the organisation when they have accepted.
func TestUsers(t *testing.T) {
	f := start(t)
	who, ctx := f.key(t, f.ours, rbac.All), context.Background()
	var out []invited
	f.ask(t, who, "POST", "/authorization/users/multiple", `[{"email":"ann@example.com","roles":["PD_ADMIN_USER"]},{"email":"bob@example.com","roles":["PD_READER_USER"]}]`).is(t, 201).into(t, &out)
	ids := []string{}
	for _, x := range out {
		_, a, err := f.registry.People.Enter(ctx, secret.New(x.Code), x.Email, "cli", "192.0.2.1", "test")
		must(t, err)
		ids = append(ids, a.Principal.ID)
	}
	bob := "/authorization/users/" + ids[1]
	f.ask(t, who, "PUT", bob+"/roles", `{"roles":["PD_OPERATOR_USER"]}`).is(t, 200)
	f.ask(t, who, "PUT", bob, `{"status":0}`).is(t, 200)
	var u user
	f.ask(t, who, "GET", bob, nil).is(t, 200).into(t, &u)
	if u.ID != ids[1] || u.Status != 0 || len(u.Roles) != 1 || u.Roles[0] != "PD_OPERATOR_USER" {
		t.Errorf("user: %+v", u)
	}
	f.ask(t, who, "GET", bob+"/roles", nil).is(t, 200)
	f.ask(t, who, "DELETE", "/authorization/users/"+ids[0], nil).is(t, 409) // nobody would be left who may do everything
	f.ask(t, who, "DELETE", bob, nil).is(t, 204)
	if a := f.ask(t, who, "GET", "/authorization/users", nil).is(t, 200); !strings.Contains(a.body, ids[0]) || strings.Contains(a.body, ids[1]) {
		t.Errorf("list: %s", a.body)
	}
}

// An authority that is uploaded lets nobody in before it is proved.
func TestAuthorities(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	c := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Acme"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour * 1000),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign}
	der, err := x509.CreateCertificate(rand.Reader, c, c, k.Public(), k)
	must(t, err)
	var a authority
	f.ask(t, who, "POST", "/authentication/cacertificates", map[string]string{"comments": "Ours", "certificate": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))}).is(t, 201).into(t, &a)
	if a.Active || a.Code == "" || a.Comments != "Ours" {
		t.Errorf("made: %+v", a)
	}
	f.ask(t, who, "POST", "/authentication/cacertificates", `{"certificate":"none"}`).is(t, 400)
	f.ask(t, who, "GET", "/authentication/cacertificates/"+a.ID, nil).is(t, 200)
	f.ask(t, who, "DELETE", "/authentication/cacertificates/"+a.ID, nil).is(t, 204)
	f.ask(t, who, "GET", "/authentication/cacertificates/"+a.ID, nil).is(t, 404)
}

func TestServiceStatus(t *testing.T) {
	f := start(t)
	who := f.key(t, f.ours, rbac.All)
	for _, x := range []struct {
		err    error
		colour string
	}{{nil, "green"}, {errors.New("the disk is gone"), "red"}} {
		f.notReady = x.err
		if a := f.ask(t, who, "GET", "/service-status", nil).is(t, 200); !strings.Contains(a.body, `{"example.com":{`) || !strings.Contains(a.body, `"messaging":"`+x.colour) || strings.Contains(a.body, "disk") {
			t.Errorf("%v: %s", x.err, a.body)
		}
	}
}
