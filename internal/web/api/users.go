package api

import (
	"context"
	"net/url"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/hostnames"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func (s *server) userRoutes(r router) {
	get(r, "/orgs/{org}/users", "list-users", "List MQTT users", s.listUsers)
	create(r, "/orgs/{org}/users", "create-user", "Create an MQTT user; its password is shown once", s.createUser)
	single(r, "/orgs/{org}/users/{name}", "get-user", "Show an MQTT user", s.getUser)
	update(r, "/orgs/{org}/users/{name}", "update-user", "Change the rules, client identifiers or role of an MQTT user, disable or enable it", s.updateUser)
	remove(r, "/orgs/{org}/users/{name}", "delete-user", "Delete an MQTT user", doByID[InUser](s.registry.Users.DeleteUser))
	act(r, "/orgs/{org}/users/{name}/password", "rotate-user-password", "Replace an MQTT user's password", s.rotateUserPassword)
	single(r, "/orgs/{org}/rules", "get-rules", "Show the rules for every plain MQTT user", s.getRules)
	update(r, "/orgs/{org}/rules", "update-rules", "Replace the rules for every plain MQTT user", s.updateRules)
	act(r, "/orgs/{org}/rules/preview", "preview-rules", "Count the connected clients that other rules would affect", s.previewRules)
}

// User is an MQTT user as the API shows it.
type User struct {
	Name     string    `json:"name"`
	Username string    `json:"username" doc:"The MQTT user name with which it connects: organisation/name, or the name alone in the default organisation."`
	Disabled bool      `json:"disabled"`
	Created  time.Time `json:"created"`
	Role     string    `json:"role,omitempty" enum:"actor,provider,bridge" doc:"In a home: an actor watches and sends commands, a provider has devices, a bridge does both."`
	Rules    []Rule    `json:"rules" doc:"They follow the organisation's rules. The last match decides, and no match means denied."`
	Clients  []string  `json:"clients,omitempty" doc:"The client identifiers that %c may stand for. Not in lists."`
	Imported bool      `json:"imported,omitempty" doc:"It has not connected yet since its password was imported."`

	Metadata exactObject `json:"metadata,omitempty" doc:"The devices that it registers inherit this. Not in lists."`

	RequireCertificate bool `json:"require_certificate,omitempty" doc:"It must show a certificate of the organisation's own authority."`

	DefaultRules bool `json:"default_rules,omitempty" doc:"Nobody has chosen its rules. It loses them when a rule of the organisation allows something."`
}

// Rule allows or denies a user something on the topics that a filter matches.
type Rule struct {
	Action string `json:"action" enum:"publish,subscribe,receive,subscribe-exactly" doc:"Reading needs two: subscribe for the filter, receive for each message. subscribe-exactly denies this one filter."`
	Filter string `json:"filter" minLength:"1" maxLength:"256" doc:"A topic filter. %u stands for the user's name and %c for the client identifier, if it belongs to the user."`
	Deny   bool   `json:"deny,omitempty"`
}

func registryRules(rules []Rule) []records.Rule {
	all := make([]records.Rule, len(rules))
	for i, r := range rules {
		all[i] = records.Rule(r)
	}
	return all
}

func user(u records.User, d *hostnames.Directory) User {
	return User{Name: u.Name, Username: d.Username(u.Org, u.Name), Disabled: u.Disabled, Created: utc(u.Created), Role: u.Role, Rules: rules(u.Rules), Clients: u.Clients, Imported: u.Imported,
		RequireCertificate: u.RequireCertificate, Metadata: metadata(u.Metadata), DefaultRules: u.DefaultRules}
}

func rules(of []records.Rule) []Rule {
	all := make([]Rule, len(of))
	for i, r := range of {
		all[i] = Rule(r)
	}
	return all
}

// Rules are the rules for every user of a plain organisation.
type Rules struct {
	Rules []Rule `json:"rules" maxItems:"100" doc:"The rules for every user. A user's own rules override them."`
}

func (s *server) getRules(ctx context.Context, actor iam.Actor, in *InOrg) (*body[Rules], error) {
	all, err := s.registry.Users.OrgRules(ctx, actor, in.org())
	if err != nil {
		return nil, err
	}
	return &body[Rules]{Body: Rules{Rules: rules(all)}}, nil
}

func (s *server) updateRules(ctx context.Context, actor iam.Actor, in *inOrgBody[Rules]) (*body[Rules], error) {
	if err := s.registry.Users.SetOrgRules(ctx, actor, in.org(), registryRules(in.Body.Rules)); err != nil {
		return nil, err
	}
	return s.getRules(ctx, actor, &in.InOrg)
}

// UserWithPassword is a plain MQTT user together with its new password.
type UserWithPassword struct {
	User
	Password string `json:"password,omitempty" doc:"Shown this once; the server keeps a hash only. Absent where the password was imported."`
}

// Password is a new password.
type Password struct {
	Password string `json:"password" doc:"Shown this once; the server keeps a hash only."`
	RotationEnds
}

type InUser struct {
	InOrg
	Name string `path:"name" minLength:"1" maxLength:"256" doc:"The user's name. Escape a slash as %2F."`
}

func (in InUser) id() string { return in.Name }

func (s *server) listUsers(ctx context.Context, actor iam.Actor, in *inOrgPage) (*body[list[User]], error) {
	users, next, err := s.registry.Users.Users(ctx, actor, in.org(), in.page())
	if err != nil {
		return nil, err
	}
	d, err := s.registry.Hostnames.Directory(ctx)
	return replyPage(users, next, err, func(u records.User) User { return user(u, d) })
}

// NewUser is what a plain MQTT user is created from.
type NewUser struct {
	Name  string `json:"name" minLength:"1" maxLength:"256" doc:"Up to 256 bytes without control or invisible characters. In a home: up to 64 letters, digits and . _ @ -"`
	Rules []Rule `json:"rules,omitempty" maxItems:"100" doc:"Without any, the organisation's rules apply. If it has none either, the user may use every topic that does not begin with $."`

	Clients []string `json:"clients,omitempty" maxItems:"100" doc:"The client identifiers that %c may stand for in rules; its name if absent. Each belongs to one user."`

	Role string `json:"role,omitempty" enum:"actor,provider,bridge" doc:"Required in a home. Rules there only list the roots of its devices besides its name, such as publish on light/#."`

	Metadata exactObject `json:"metadata,omitempty" doc:"The devices that it registers inherit this; up to 8 KiB. Takes the permission device:write."`

	PasswordHash string `json:"password_hash,omitempty" maxLength:"512" doc:"An existing password hash: bcrypt, PBKDF2 with SHA-512 (mosquitto_passwd) or argon2id. KeepMQ rehashes it at the first connect. Absent: a password is generated."`

	RequireCertificate bool `json:"require_certificate,omitempty" doc:"It must show a certificate of the organisation's own authority."`
}

func (s *server) createUser(ctx context.Context, actor iam.Actor, in *inOrgBody[NewUser]) (*created[UserWithPassword], error) {
	fresh := records.User{Org: in.org(), Name: in.Body.Name, Rules: registryRules(in.Body.Rules), Clients: in.Body.Clients, Role: in.Body.Role,
		RequireCertificate: in.Body.RequireCertificate, Metadata: in.Body.Metadata.text()}
	d, err := s.registry.Hostnames.Directory(ctx)
	if err != nil {
		return nil, err
	}
	var u records.User
	var password secret.String
	if in.Body.PasswordHash != "" {
		u, err = s.registry.Users.ImportUser(ctx, actor, fresh, secret.New(in.Body.PasswordHash))
	} else {
		u, password, err = s.registry.Users.CreateUser(ctx, actor, fresh)
	}
	if err != nil {
		return nil, err
	}
	return &created[UserWithPassword]{
		Location: base + "/orgs/" + in.Org + "/users/" + url.PathEscape(u.Name),
		Body:     UserWithPassword{User: user(u, d), Password: password.Reveal()},
	}, nil
}

func (s *server) getUser(ctx context.Context, actor iam.Actor, in *InUser) (*body[User], error) {
	u, err := s.registry.Users.User(ctx, actor, in.org(), in.Name)
	if err != nil {
		return nil, err
	}
	d, err := s.registry.Hostnames.Directory(ctx)
	if err != nil {
		return nil, err
	}
	return &body[User]{Body: user(u, d)}, nil
}

// UserChange is what to change of a user; what is left out stays.
type UserChange struct {
	Disabled *bool   `json:"disabled,omitempty" doc:"Disabled: connections are closed at once and new ones refused."`
	Rules    *[]Rule `json:"rules,omitempty" maxItems:"100" doc:"Replaces the user's own rules. If empty, only the organisation's apply."`

	Clients *[]string `json:"clients,omitempty" maxItems:"100" doc:"Replaces the client identifiers that %c may stand for."`

	Role *string `json:"role,omitempty" enum:"actor,provider,bridge" doc:"The user's role in a home."`

	MetadataPatch exactObject `json:"metadata_patch,omitempty" doc:"Changes these keys of its metadata; null removes one. Existing devices keep theirs."`

	RequireCertificate *bool `json:"require_certificate,omitempty" doc:"If true, its connections without a client certificate end."`
}

func (s *server) updateUser(ctx context.Context, actor iam.Actor, in *struct {
	InUser
	Body UserChange
}) (*body[User], error) {
	err := s.registry.Atomically(ctx, actor, in.org(), func(ctx context.Context) error {
		if in.Body.Rules != nil {
			if err := s.registry.Users.SetUserRules(ctx, actor, in.org(), in.Name, registryRules(*in.Body.Rules)); err != nil {
				return err
			}
		}
		if in.Body.Role != nil {
			if err := s.registry.Users.SetUserRole(ctx, actor, in.org(), in.Name, *in.Body.Role); err != nil {
				return err
			}
		}
		if in.Body.Clients != nil {
			if err := s.registry.Users.SetUserClients(ctx, actor, in.org(), in.Name, *in.Body.Clients); err != nil {
				return err
			}
		}
		if in.Body.MetadataPatch != nil {
			if err := s.registry.Users.PatchUserMetadata(ctx, actor, in.org(), in.Name, in.Body.MetadataPatch.text()); err != nil {
				return err
			}
		}
		if in.Body.RequireCertificate != nil {
			if err := s.registry.Users.SetUserRequiresCertificate(ctx, actor, in.org(), in.Name, *in.Body.RequireCertificate); err != nil {
				return err
			}
		}
		if in.Body.Disabled != nil {
			if err := s.registry.Users.SetUserDisabled(ctx, actor, in.org(), in.Name, *in.Body.Disabled); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s.getUser(ctx, actor, &in.InUser)
}

func (s *server) rotateUserPassword(ctx context.Context, actor iam.Actor, in *struct {
	InUser
	Body *Rotation
}) (*body[Password], error) {
	p, err := s.registry.Credentials.Rotate(ctx, actor, in.who(), in.Body.of())
	if err != nil {
		return nil, err
	}
	return &body[Password]{Body: Password{Password: p.Token.Reveal(), RotationEnds: rotationEnds(p)}}, nil
}
