package registry_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/enrolment"
	"github.com/keepmq/keepmq/internal/iam/hostnames"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/orgs"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/users"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt"
	"github.com/keepmq/keepmq/internal/mqtt/decoder"
	"github.com/keepmq/keepmq/internal/mqtt/eventschema"
)

// A mutation is one change that an actor may or may not make.
type mutation struct {
	action string // on the audit record
	need   rbac.Permission
	do     func(ctx context.Context, a iam.Actor) error
}

// administrator stands for what only an administrator of the installation may.
const administrator = rbac.Permission(255)

// mutations returns every change there is, in an order in which each finds what
// it needs: organisation iot has type "t", gateway "g:g" and device "t:d".
func mutations(w *iamtest.World, iot, plain auth.OrgID, key string) []mutation {
	return slices.Concat(orgMutations(w, iot, plain), deviceMutations(w, iot), otherMutations(w, iot, plain, key), issuerMutations(w, iot), certificateMutations(w, iot), providerMutations(w, iot), homeMutations(w),
		holderMutations(w, iot), lockMutations(w, iot), auditMutations(w))
}

func holderMutations(w *iamtest.World, org auth.OrgID) []mutation {
	const person = "invited"
	role := "auditor"
	var code secret.String
	var invited people.Invitation
	return []mutation{
		{"role.create", rbac.RoleWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Members.PutRole(ctx, a, records.Role{Org: org, Name: "night", Set: rbac.Of(rbac.DeviceRead)})
			return err
		}},
		{"role.update", rbac.RoleWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Members.PutRole(ctx, a, records.Role{Org: org, Name: "night", Set: rbac.Of(rbac.TypeRead)})
			return err
		}},
		{"role.delete", rbac.RoleWrite, func(ctx context.Context, a iam.Actor) error { return w.Members.DeleteRole(ctx, a, org, "night") }},
		{"group.create", rbac.GroupWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Devices.CreateGroup(ctx, a, records.Group{Org: org, ID: "hall"})
			return err
		}},
		{"group.devices", rbac.GroupWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Devices.ChangeGroupDevices(ctx, a, org, "hall", []records.DeviceName{{Type: "t", ID: "d"}}, nil)
		}},
		{"group.describe", rbac.GroupWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Devices.DescribeGroup(ctx, a, records.Group{Org: org, ID: "hall", Name: "Hall", Tags: []string{"red"}})
			return err
		}},
		{"device.create", rbac.DeviceWrite, func(ctx context.Context, a iam.Actor) error {
			made, err := w.Devices.CreateDevices(ctx, a, org, []devices.NewDevice{{Device: records.Device{Type: "t", ID: "one-of-many"}}})
			if err == nil {
				err = made[0].Err
			}
			return err
		}},
		{"group.delete", rbac.GroupWrite, func(ctx context.Context, a iam.Actor) error { return w.Devices.DeleteGroup(ctx, a, org, "hall") }},
		{"invitation.create", rbac.MemberWrite, func(ctx context.Context, a iam.Actor) (err error) {
			invited, code, err = w.People.Invite(ctx, a, people.Invitation{Org: org, Email: "ann@example.com"}, 0)
			return err
		}},
		{"invitation.delete", rbac.MemberWrite, func(ctx context.Context, a iam.Actor) error { return w.People.Uninvite(ctx, a, org, invited.ID) }},
		{"invitation.create", rbac.MemberWrite, func(ctx context.Context, a iam.Actor) (err error) {
			_, code, err = w.People.Invite(ctx, a, people.Invitation{Org: org, Email: "ann@example.com"}, 0)
			return err
		}},
		{"member.join", everybody, func(ctx context.Context, _ iam.Actor) error {
			_, err := w.People.Accept(ctx, iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: person}}, code)
			return err
		}},
		{"member.update", rbac.MemberWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Members.SetMember(ctx, a, org, person, members.MemberChange{Role: &role})
			return err
		}},
		{"team.create", rbac.MemberWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Members.PutTeam(ctx, a, records.Team{Org: org, ID: "crew", Role: "auditor"})
			return err
		}},
		{"team.update", rbac.MemberWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Members.PutTeam(ctx, a, records.Team{Org: org, ID: "crew", Role: "PD_READER_USER"})
			return err
		}},
		{"team.members", rbac.MemberWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Members.ChangeTeamMembers(ctx, a, org, "crew", []string{person}, nil)
		}},
		{"team.delete", rbac.MemberWrite, func(ctx context.Context, a iam.Actor) error { return w.Members.DeleteTeam(ctx, a, org, "crew") }},
		{"service.create", rbac.MemberWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Members.PutService(ctx, a, records.Service{Org: org, ID: "ci", Role: "auditor"})
			return err
		}},
		{"service.update", rbac.MemberWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Members.PutService(ctx, a, records.Service{Org: org, ID: "ci", Role: "PD_READER_USER"})
			return err
		}},
		{"service.disable", rbac.MemberWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Members.SetServiceDisabled(ctx, a, org, "ci", true)
		}},
		{"service.enable", rbac.MemberWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Members.SetServiceDisabled(ctx, a, org, "ci", false)
		}},
		{"service.delete", rbac.MemberWrite, func(ctx context.Context, a iam.Actor) error { return w.Members.DeleteService(ctx, a, org, "ci") }},
		{"person.disable", administrator, func(ctx context.Context, a iam.Actor) error { return w.People.SetPersonDisabled(ctx, a, person, true) }},
		{"person.enable", administrator, func(ctx context.Context, a iam.Actor) error {
			return w.People.SetPersonDisabled(ctx, a, person, false)
		}},
		{"member.remove", rbac.MemberWrite, func(ctx context.Context, a iam.Actor) error { return w.Members.RemoveMember(ctx, a, org, person) }},
	}
}

// everybody stands for what takes no permission but a secret.
const everybody = rbac.Permission(254)

func lockMutations(w *iamtest.World, org auth.OrgID) []mutation {
	var made records.Lock
	lock := func(org auth.OrgID) func(context.Context, iam.Actor) error {
		return func(ctx context.Context, a iam.Actor) (err error) {
			made, err = w.Locks.CreateLock(ctx, a, records.Lock{Org: org, Kind: records.LockAddress, Target: "203.0.113.7", Reason: "x"})
			return err
		}
	}
	open := func(org auth.OrgID) func(context.Context, iam.Actor) error {
		return func(ctx context.Context, a iam.Actor) error { return w.Locks.DeleteLock(ctx, a, org, made.ID) }
	}
	return []mutation{
		{"lock.create", rbac.LockWrite, lock(org)},
		{"lock.delete", rbac.LockWrite, open(org)},
		{"network.update", rbac.NetworkWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Networks.SetNetwork(ctx, a, org, networks.Network{Mode: networks.NetworkDeny, Ranges: []string{"203.0.113.0/24"}})
			return err
		}},
		{"policy.update", rbac.NetworkWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Networks.SetPolicies(ctx, a, org, networks.Policies{Default: networks.PolicyToken})
			return err
		}},
		{"lock.create", administrator, lock("")},
		{"lock.delete", administrator, open("")},
	}
}

func auditMutations(w *iamtest.World) []mutation {
	days := 30
	return []mutation{
		{"audit.retention", administrator, func(ctx context.Context, a iam.Actor) error { return w.Orgs.SetAuditDays(ctx, a, &days) }},
	}
}

func issuerMutations(w *iamtest.World, org auth.OrgID) []mutation {
	const document = `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"k","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`
	keys, _ := jwt.ParseKeys([]byte(document))
	return []mutation{
		{"issuer.create", rbac.IssuerWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Credentials.CreateIssuer(ctx, a, credentials.Issuer{Org: org, Name: "idp", Issuer: "i", Audience: "a", Algorithms: []string{"EdDSA"}, Keys: keys})
			return err
		}},
		{"issuer.update", rbac.IssuerWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Credentials.UpdateIssuer(ctx, a, credentials.Issuer{Org: org, Name: "idp", Audience: "b"}, nil)
			return err
		}},
		{"issuer.delete", rbac.IssuerWrite, func(ctx context.Context, a iam.Actor) error { return w.Credentials.DeleteIssuer(ctx, a, org, "idp") }},
	}
}

func homeMutations(w *iamtest.World) []mutation {
	const house auth.OrgID = "house1"
	yes := true
	return []mutation{
		{"org.create", administrator, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Orgs.CreateOrg(ctx, a, records.Org{ID: house, Profile: records.ProfileHome})
			return err
		}},
		{"org.home", rbac.OrgWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Orgs.SetHome(ctx, a, house, orgs.HomeChange{Anonymous: &yes})
			return err
		}},
		{"user.create", rbac.UserWrite, func(ctx context.Context, a iam.Actor) error {
			_, _, err := w.Users.CreateUser(ctx, a, records.User{Org: house, Name: "ann", Role: "actor"})
			return err
		}},
		{"user.role", rbac.UserWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Users.SetUserRole(ctx, a, house, "ann", "bridge")
		}},
	}
}

func orgMutations(w *iamtest.World, iot, plain auth.OrgID) []mutation {
	return []mutation{
		{"org.create", administrator, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Orgs.CreateOrg(ctx, a, records.Org{ID: "made01"})
			return err
		}},
		{"org.update", rbac.OrgWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Orgs.UpdateOrg(ctx, a, records.Org{ID: iot, Name: "New name"})
			return err
		}},
		{"org.restart", rbac.OrgWrite, func(ctx context.Context, a iam.Actor) error { return w.Orgs.RestartOrg(ctx, a, iot, false) }},
		{"org.reset", rbac.OrgWrite, func(ctx context.Context, a iam.Actor) error { return w.Orgs.RestartOrg(ctx, a, iot, true) }},
		{"org.disable", administrator, func(ctx context.Context, a iam.Actor) error { return w.Orgs.SetOrgDisabled(ctx, a, plain, true) }},
		{"org.enable", administrator, func(ctx context.Context, a iam.Actor) error { return w.Orgs.SetOrgDisabled(ctx, a, plain, false) }},
		{"org.limits", administrator, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Limits.SetOrgLimits(ctx, a, plain, map[string]any{"org.connections": 5, "client.queue": nil})
			return err
		}},
		{"org.delete", administrator, func(ctx context.Context, a iam.Actor) error { return w.Orgs.DeleteOrg(ctx, a, "made01") }},
	}
}

func providerMutations(w *iamtest.World, org auth.OrgID) []mutation {
	p := people.SignInProvider{Org: org, Name: "corp", Issuer: "https://id.example.com", ClientID: "c", Roles: []people.GroupRole{{Group: "g", Role: rbac.Reader}}}
	put := func(ctx context.Context, a iam.Actor) error {
		return iamtest.Second(w.People.PutSignInProvider(ctx, a, p, secret.New("s")))
	}
	return []mutation{
		{"sign-in-provider.create", rbac.IssuerWrite, put},
		{"sign-in-provider.update", rbac.IssuerWrite, put},
		{"sign-in-provider.delete", rbac.IssuerWrite, func(ctx context.Context, a iam.Actor) error {
			return w.People.DeleteSignInProvider(ctx, a, org, "corp")
		}},
	}
}

func certificateMutations(w *iamtest.World, org auth.OrgID) []mutation {
	const name = "mqtt.customer.example.com"
	var c hostnames.ServerCertificate
	return []mutation{
		{"server-name.give", administrator, func(ctx context.Context, a iam.Actor) error { return w.Hostnames.GiveServerName(ctx, a, org, name) }},
		{"server-certificate.request", rbac.NetworkWrite, func(ctx context.Context, a iam.Actor) (err error) {
			c, err = w.Hostnames.RequestServerCertificate(ctx, a, org)
			return err
		}},
		{"server-certificate.complete", rbac.NetworkWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Hostnames.CompleteServerCertificate(ctx, a, org, c.ID, iamtest.SignRequest(c.Request, name))
			return err
		}},
		{"server-certificate.delete", rbac.NetworkWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Hostnames.DeleteServerCertificate(ctx, a, org, c.ID)
		}},
		{"server-certificate.upload", rbac.NetworkWrite, func(ctx context.Context, a iam.Actor) error {
			chain, key := iamtest.ServerPair(name)
			_, err := w.Hostnames.UploadServerCertificate(ctx, a, org, chain, key)
			return err
		}},
		{"server-name.take", administrator, func(ctx context.Context, a iam.Actor) error { return w.Hostnames.TakeServerName(ctx, a, org, name) }},
	}
}

func deviceMutations(w *iamtest.World, org auth.OrgID) []mutation {
	var made enrolment.Batch
	return []mutation{
		{"batch.create", rbac.DeviceCredential, func(ctx context.Context, a iam.Actor) (err error) {
			made, _, err = w.Enrolment.CreateBatch(ctx, a, enrolment.Batch{Org: org, Types: []string{"t"}, Most: 1}, 0)
			return err
		}},
		{"recovery.update", rbac.NetworkWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Certificates.SetRecovery(ctx, a, org, certificates.RecoveryPolicy{Days: 1, Times: 1})
		}},
		{"batch.end", rbac.DeviceCredential, func(ctx context.Context, a iam.Actor) error { return w.Enrolment.EndBatch(ctx, a, org, made.ID) }},
		{"type.create", rbac.TypeWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Devices.CreateDeviceType(ctx, a, records.DeviceType{Org: org, ID: "new"})
			return err
		}},
		{"type.certificates", rbac.TypeWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Devices.SetCertificateHours(ctx, a, org, "new", 48)
			return err
		}},
		{"type.decoder", rbac.TypeWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Devices.SetDecoder(ctx, a, org, "new", &decoder.Definition{Layout: "n:u8"})
		}},
		{"type.schema", rbac.TypeWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Devices.SetEventSchema(ctx, a, org, "new", &eventschema.Definition{Text: "{}"})
		}},
		{"type.limits", rbac.LimitWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Limits.SetTypeLimits(ctx, a, org, "new", map[string]any{"client.queue": 5})
			return err
		}},
		{"type.delete", rbac.TypeWrite, func(ctx context.Context, a iam.Actor) error { return w.Devices.DeleteDeviceType(ctx, a, org, "new") }},
		{"device.create", rbac.DeviceWrite, func(ctx context.Context, a iam.Actor) error {
			_, _, err := w.Devices.CreateDevice(ctx, a, records.Device{Org: org, Type: "t", ID: "new"})
			return err
		}},
		{"device.disable", rbac.DeviceWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Devices.SetDeviceDisabled(ctx, a, org, "t", "new", true)
		}},
		{"device.enable", rbac.DeviceWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Devices.SetDeviceDisabled(ctx, a, org, "t", "new", false)
		}},
		{"device.rotate", rbac.DeviceCredential, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Credentials.RotateToken(ctx, a, auth.Principal{Org: org, Kind: auth.Device, ID: "t:new"}, credentials.Rotation{Overlap: time.Hour})
			return err
		}},
		{"device.retire", rbac.DeviceCredential, func(ctx context.Context, a iam.Actor) error {
			return w.Credentials.RetireToken(ctx, a, auth.Principal{Org: org, Kind: auth.Device, ID: "t:new"})
		}},
		{"device.expiry", rbac.DeviceCredential, func(ctx context.Context, a iam.Actor) error {
			return w.Credentials.SetTokenExpiry(ctx, a, auth.Principal{Org: org, Kind: auth.Device, ID: "t:new"}, time.Now().Add(time.Hour))
		}},
		{"device.attach", rbac.DeviceWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Devices.SetDeviceGateway(ctx, a, org, "t", "new", "g:g")
		}},
		{"device.detach", rbac.DeviceWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Devices.SetDeviceGateway(ctx, a, org, "t", "new", "")
		}},
		{"device.registers", rbac.DeviceWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Devices.SetDeviceRegisters(ctx, a, org, "g", "g", true)
		}},
		{"device.describe", rbac.DeviceWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Devices.DescribeDevice(ctx, a, org, "t", "new", records.DetailsChange{Info: []byte(`{"model":"m"}`)})
			return err
		}},
		{"type.describe", rbac.TypeWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Devices.DescribeDeviceType(ctx, a, org, "t", records.DetailsChange{Metadata: []byte(`{"m":1}`)})
			return err
		}},
		{"enrolment.create", rbac.DeviceCredential, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Enrolment.CreateEnrolment(ctx, a, org, "t", "new", 0)
			return err
		}},
		{"device.delete", rbac.DeviceWrite, func(ctx context.Context, a iam.Actor) error { return w.Devices.DeleteDevice(ctx, a, org, "t", "new") }},
	}
}

func otherMutations(w *iamtest.World, iot, plain auth.OrgID, key string) []mutation {
	return []mutation{
		{"application.create", rbac.ApplicationWrite, func(ctx context.Context, a iam.Actor) error {
			_, _, err := w.Applications.CreateApplication(ctx, a, records.Application{Org: iot, Name: "n"})
			return err
		}},
		{"application.disable", rbac.ApplicationWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Applications.SetApplicationDisabled(ctx, a, iot, key, true)
		}},
		{"application.enable", rbac.ApplicationWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Applications.SetApplicationDisabled(ctx, a, iot, key, false)
		}},
		{"application.rights", rbac.ApplicationWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Applications.SetApplicationRights(ctx, a, records.Application{Org: iot, Key: key, Role: rbac.Application})
		}},
		{"application.rotate", rbac.ApplicationWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Credentials.RotateToken(ctx, a, auth.Principal{Org: iot, Kind: auth.Application, ID: key}, credentials.Rotation{Overlap: time.Hour})
			return err
		}},
		{"application.retire", rbac.ApplicationWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Credentials.RetireToken(ctx, a, auth.Principal{Org: iot, Kind: auth.Application, ID: key})
		}},
		{"application.expiry", rbac.ApplicationWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Credentials.SetTokenExpiry(ctx, a, auth.Principal{Org: iot, Kind: auth.Application, ID: key}, time.Now().Add(time.Hour))
		}},
		{"application.delete", rbac.ApplicationWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Applications.DeleteApplication(ctx, a, iot, key)
		}},
		{"user.create", rbac.UserWrite, func(ctx context.Context, a iam.Actor) error { // the API key at hand is the other organisation's
			_, _, err := w.Users.CreateUser(ctx, a, records.User{Org: plain, Name: "ann"})
			return err
		}},
		{"user.disable", rbac.UserWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Users.SetUserDisabled(ctx, a, plain, "ann", true)
		}},
		{"user.enable", rbac.UserWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Users.SetUserDisabled(ctx, a, plain, "ann", false)
		}},
		{"user.rotate", rbac.UserWrite, func(ctx context.Context, a iam.Actor) error {
			_, err := w.Credentials.RotateToken(ctx, a, auth.Principal{Org: plain, Kind: auth.User, ID: "ann"}, credentials.Rotation{Overlap: time.Hour})
			return err
		}},
		{"user.retire", rbac.UserWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Credentials.RetireToken(ctx, a, auth.Principal{Org: plain, Kind: auth.User, ID: "ann"})
		}},
		{"user.expiry", rbac.UserWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Credentials.SetTokenExpiry(ctx, a, auth.Principal{Org: plain, Kind: auth.User, ID: "ann"}, time.Now().Add(time.Hour))
		}},
		{"user.rules", rbac.UserWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Users.SetUserRules(ctx, a, plain, "ann", []records.Rule{{Action: "publish", Filter: "a/%u"}})
		}},
		{"user.rotate", rbac.UserWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Users.SetUserPassword(ctx, a, plain, "ann", secret.New("chosen-by-her"))
		}},
		{"user.clients", rbac.UserWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Users.SetUserClients(ctx, a, plain, "ann", []string{"phone"})
		}},
		{"org.rules", rbac.RuleWrite, func(ctx context.Context, a iam.Actor) error {
			return w.Users.SetOrgRules(ctx, a, plain, []records.Rule{{Action: "publish", Filter: "all/%u"}})
		}},
		{"user.delete", rbac.UserWrite, func(ctx context.Context, a iam.Actor) error { return w.Users.DeleteUser(ctx, a, plain, "ann") }},
	}
}

// prepare makes what mutations needs.
func prepare(t *testing.T, w *iamtest.World) (iot, plain auth.OrgID, key string) {
	t.Helper()
	for _, id := range []string{"invited", "almost"} {
		w.NewPerson(t, id)
	}
	iot, _ = w.Simple(t)
	w.NewType(t, iot, "g", records.ClassGateway)
	w.NewDevice(t, records.Device{Org: iot, Type: "g", ID: "g"})
	plain = w.NewOrg(t, records.ProfilePlain)
	p, _ := w.NewApplication(t, iot)
	return iot, plain, p.Key
}

func TestWhoMayChangeWhatAndTheRecordOfIt(t *testing.T) {
	w := iamtest.NewWorld(t)
	iot, plain, key := prepare(t, w)
	other := w.NewOrg(t, records.ProfileIoT2)
	foreigner := iam.Actor{Principal: auth.Principal{Org: other, Kind: auth.Application, ID: "a-" + string(other) + "-0123456789"}}
	p, _, err := w.Applications.CreateApplication(t.Context(), w.Admin, records.Application{Org: iot, Role: rbac.Owner})
	iamtest.Check(t, err)
	own := iam.Actor{Principal: p.Principal()}
	strangers := map[string]iam.Actor{
		"nobody":        {},
		"device":        {Principal: auth.Principal{Org: iot, Kind: auth.Device, ID: "t:d"}},
		"gateway":       {Principal: auth.Principal{Org: iot, Kind: auth.Gateway, ID: "g:g"}},
		"plain user":    {Principal: auth.Principal{Org: plain, Kind: auth.User, ID: "ann"}},
		"plain person":  {Principal: auth.Principal{Kind: auth.Person, ID: "p"}},
		"its operator":  {Principal: auth.Principal{Kind: auth.Person, ID: "operator"}, Admin: true},
		"other's key":   foreigner,
		"key of no org": {Principal: auth.Principal{Kind: auth.Application, ID: "x"}},
	}
	for _, m := range mutations(w, iot, plain, key) {
		before := w.Records(t)
		if m.need != everybody {
			for name, a := range strangers {
				if m.need == administrator && a.Admin {
					continue
				}
				err := m.do(t.Context(), a)
				if c := errs.CodeOf(err); err == nil || c != errs.Denied && c != errs.NotFound {
					t.Errorf("%s by %s: %v", m.action, name, err)
				}
			}
			iamtest.WantCode(t, m.do(t.Context(), w.Almost(t, m.need)), errs.Denied)
			w.Core().Forget(iam.Effect{Everyone: true})
			if got := w.Records(t); len(got) != len(before) {
				t.Fatalf("%s: refusals left records %q", m.action, got[len(before):])
			}
		}
		if m.need == administrator {
			iamtest.WantCode(t, m.do(t.Context(), own), errs.Denied)
		} else if m.need != everybody {
			iamtest.WantCode(t, m.do(t.Context(), foreigner), errs.NotFound)
		}
		iamtest.Check(t, m.do(t.Context(), w.Admin))
		if got := w.Records(t)[len(before):]; !slices.Equal(got, []string{m.action}) {
			t.Fatalf("%s left records %q", m.action, got)
		}
	}
}

// A commit that fails leaves neither the change nor a record, and is not called
// a success.
func TestFailingStoreChangesNothing(t *testing.T) {
	w := iamtest.NewWorld(t)
	iot, plain, key := prepare(t, w)
	for _, m := range mutations(w, iot, plain, key) {
		before := w.Records(t)
		w.DB.Fail(iamtest.ErrDisk)
		iamtest.WantCode(t, m.do(t.Context(), w.Admin), errs.Unavailable)
		w.DB.Fail(nil)
		if got := w.Records(t); len(got) != len(before) {
			t.Fatalf("%s: a failure left records %q", m.action, got[len(before):])
		}
		w.Core().Forget(iam.Effect{Everyone: true})
		iamtest.Check(t, m.do(t.Context(), w.Admin)) // nothing of the failed one is in the way
	}
}

func TestRefusalsNameTheMistake(t *testing.T) {
	w := iamtest.NewWorld(t)
	ctx := t.Context()
	iot, plain, _ := prepare(t, w)
	device := func(d records.Device) error {
		d.Org = iot
		_, _, err := w.Devices.CreateDevice(ctx, w.Admin, d)
		return err
	}
	user := func(u records.User) error { _, _, err := w.Users.CreateUser(ctx, w.Admin, u); return err }
	org := func(o records.Org) error { _, err := w.Orgs.CreateOrg(ctx, w.Admin, o); return err }
	typ := func(d records.DeviceType) error {
		d.Org = iot
		_, err := w.Devices.CreateDeviceType(ctx, w.Admin, d)
		return err
	}
	iamtest.Check(t, user(records.User{Org: plain, Name: "ann", Clients: []string{"ann", "phone"}}))
	house := w.NewOrg(t, records.ProfileHome)
	iamtest.Check(t, user(records.User{Org: house, Name: "ann", Role: "actor"}))
	home := func(o records.HomeOptions, profile string) error { return org(records.Org{Profile: profile, Home: o}) }
	change := func(id auth.OrgID) error { _, err := w.Orgs.SetHome(ctx, w.Admin, id, orgs.HomeChange{}); return err }
	iamtest.Check(t, w.Orgs.DeleteOrg(ctx, w.Admin, newOrgID(t, w, "gone01")))
	for name, tc := range map[string]struct {
		err  error
		code errs.Code
	}{
		"org id":              {org(records.Org{ID: "ABC"}), errs.Invalid},
		"org profile":         {org(records.Org{Profile: "fancy"}), errs.Invalid},
		"org name":            {org(records.Org{Name: "a\x00"}), errs.Invalid},
		"org twice":           {org(records.Org{ID: iot}), errs.Conflict},
		"org id of a deleted": {org(records.Org{ID: "gone01"}), errs.Conflict},
		"org delete twice":    {w.Orgs.DeleteOrg(ctx, w.Admin, "gone01"), errs.NotFound},
		"org unknown":         {w.Orgs.SetOrgDisabled(ctx, w.Admin, "nope00", true), errs.NotFound},
		"type twice":          {typ(records.DeviceType{ID: "t"}), errs.Conflict},
		"type id":             {typ(records.DeviceType{ID: "a/b"}), errs.Invalid},
		"type hours":          {typ(records.DeviceType{ID: "x", CertificateHours: 2161}), errs.Invalid},
		"type no hours":       {typ(records.DeviceType{ID: "x", CertificateHours: -1}), errs.Invalid},
		"type in use":         {w.Devices.DeleteDeviceType(ctx, w.Admin, iot, "t"), errs.Conflict},
		"type unknown":        {w.Devices.DeleteDeviceType(ctx, w.Admin, iot, "nope"), errs.NotFound},
		"device twice":        {device(records.Device{Type: "t", ID: "d"}), errs.Conflict},
		"device id":           {device(records.Device{Type: "t", ID: "a/b"}), errs.Invalid},
		"device of no type":   {device(records.Device{Type: "nope", ID: "x"}), errs.NotFound},
		"gateway unknown":     {device(records.Device{Type: "t", ID: "x", Gateway: "g:nope"}), errs.Invalid},
		"gateway is a device": {device(records.Device{Type: "t", ID: "x", Gateway: "t:d"}), errs.Invalid},
		"gateway malformed":   {device(records.Device{Type: "t", ID: "x", Gateway: "g"}), errs.Invalid},
		"gateway of gateway":  {device(records.Device{Type: "g", ID: "x", Gateway: "g:g"}), errs.Invalid},
		"device unknown":      {w.Devices.DeleteDevice(ctx, w.Admin, iot, "t", "nope"), errs.NotFound},
		"user twice":          {user(records.User{Org: plain, Name: "ann"}), errs.Conflict},
		"user name":           {user(records.User{Org: plain, Name: "a\tb"}), errs.Invalid},
		"user rule action":    {user(records.User{Org: plain, Name: "bob", Rules: []records.Rule{{Action: "eat", Filter: "#"}}}), errs.Invalid},
		"user rule filter":    {user(records.User{Org: plain, Name: "bob", Rules: []records.Rule{{Action: "publish", Filter: "a#"}}}), errs.Invalid},
		"user rules":          {user(records.User{Org: plain, Name: "bob", Rules: make([]records.Rule, records.MaxRules+1)}), errs.Invalid},
		"user clients":        {user(records.User{Org: plain, Name: "bob", Clients: make([]string, users.MaxClients+1)}), errs.Invalid},
		"user client":         {user(records.User{Org: plain, Name: "bob", Clients: []string{"a+b"}}), errs.Invalid},
		"user client empty":   {user(records.User{Org: plain, Name: "bob", Clients: []string{""}}), errs.Invalid},
		"user client twice":   {user(records.User{Org: plain, Name: "bob", Clients: []string{"x", "x"}}), errs.Invalid},
		"user client taken":   {user(records.User{Org: plain, Name: "bob", Clients: []string{"ann"}}), errs.Conflict},
		"user name taken":     {user(records.User{Org: plain, Name: "phone"}), errs.Conflict},
		"org rules":           {w.Users.SetOrgRules(ctx, w.Admin, plain, []records.Rule{{Action: "publish", Filter: "a#"}}), errs.Invalid},
		"org rules unknown":   {w.Users.SetOrgRules(ctx, w.Admin, "nope00", nil), errs.NotFound},
		"clients unknown":     {w.Users.SetUserClients(ctx, w.Admin, plain, "nope", nil), errs.NotFound},
		"role of nobody":      {user(records.User{Org: house, Name: "bob", Role: "owner"}), errs.Invalid},
		"role in plain":       {user(records.User{Org: plain, Name: "bob", Role: "actor"}), errs.Invalid},
		"role and rules":      {user(records.User{Org: house, Name: "bob", Role: "actor", Rules: records.Everything()}), errs.Invalid},
		"role and clients":    {user(records.User{Org: house, Name: "bob", Role: "actor", Clients: []string{"x"}}), errs.Invalid},
		"name of a topic":     {user(records.User{Org: house, Name: "desired", Role: "provider"}), errs.Invalid},
		"rules in a home":     {w.Users.SetUserRules(ctx, w.Admin, house, "ann", records.Everything()), errs.Invalid},
		"clients in a home":   {w.Users.SetUserClients(ctx, w.Admin, house, "ann", []string{"x"}), errs.Invalid},
		"another role":        {w.Users.SetUserRole(ctx, w.Admin, house, "ann", "king"), errs.Invalid},
		"role of plain user":  {w.Users.SetUserRole(ctx, w.Admin, plain, "ann", "actor"), errs.Invalid},
		"role unknown":        {w.Users.SetUserRole(ctx, w.Admin, house, "nope", "actor"), errs.NotFound},
		"home in plain":       {home(records.HomeOptions{V0: true}, records.ProfilePlain), errs.Invalid},
		"anonymous in iot-2":  {home(records.HomeOptions{Anonymous: true}, ""), errs.Invalid},
		"prefix, anonymous":   {home(records.HomeOptions{Anonymous: true, Prefix: true}, records.ProfileHome), errs.Invalid},
		"home change":         {change(plain), errs.Invalid},
		"home unknown":        {change("nope00"), errs.NotFound},
		"user unknown":        {w.Users.DeleteUser(ctx, w.Admin, plain, "nope"), errs.NotFound},
		"key unknown":         {w.Applications.DeleteApplication(ctx, w.Admin, iot, "a-nope00-0123456789"), errs.NotFound},
	} {
		t.Run(name, func(t *testing.T) { iamtest.WantCode(t, tc.err, tc.code) })
	}
	if _, err := w.Orgs.UpdateOrg(ctx, w.Admin, records.Org{ID: iot, Profile: records.ProfilePlain}); errs.CodeOf(err) != errs.Invalid {
		t.Errorf("the profile was changed: %v", err)
	}
}

func newOrgID(t *testing.T, w *iamtest.World, id auth.OrgID) auth.OrgID {
	t.Helper()
	_, err := w.Orgs.CreateOrg(t.Context(), w.Admin, records.Org{ID: id})
	iamtest.Check(t, err)
	return id
}
