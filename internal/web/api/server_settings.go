package api

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/mail"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/incident"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/notify/mailserver"
	"github.com/keepmq/keepmq/internal/operations/keys"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

func (s *server) mailServerRoutes(r router) {
	single(r, "/server/mail", "get-mail-server", "Get the mail server's settings, without its secrets", s.getMailServer)
	replace(r, "/server/mail", "set-mail-server", "Set up the mail server, unless the server's configuration does", s.setMailServer)
	remove(r, "/server/mail", "delete-mail-server", "Remove the mail server", s.deleteMailServer)
	end(r, "/server/mail/test", "test-mail-server", "Send a test e-mail, and wait for the mail server's answer", s.testMailServer)
}

// MailServer is the SMTP server through which e-mail is sent.
type MailServer struct {
	Server   string `json:"server" doc:"host:port; empty if none is set up."`
	TLS      string `json:"tls,omitempty" enum:"starttls,implicit"`
	Username string `json:"username,omitempty"`
	From     string `json:"from,omitempty"`
	CA       string `json:"ca,omitempty"`
	InFile   bool   `json:"in_file" doc:"The server's configuration sets it, so it cannot be changed here."`

	Connections int64  `json:"connections,omitempty" doc:"The most that are open at one time."`
	Tenant      string `json:"tenant,omitempty"`
	TokenURL    string `json:"token_url,omitempty"`
	ClientID    string `json:"client_id,omitempty"`
	Scope       string `json:"scope,omitempty"`
}

// NewMailServer replaces the mail server's settings.
type NewMailServer struct {
	Server   string `json:"server" maxLength:"260" doc:"A host, with an optional port."`
	TLS      string `json:"tls,omitempty" enum:"starttls,implicit" doc:"By default implicit on port 465, and starttls on others."`
	Username string `json:"username,omitempty" maxLength:"254"`
	Password string `json:"password,omitempty" maxLength:"4096" doc:"If it is left out, the stored one stays, unless server, username or ca changes."`
	From     string `json:"from" maxLength:"400" doc:"The sender's address, which may have a name."`
	CA       string `json:"ca,omitempty" maxLength:"32768" doc:"The CAs to trust instead of the system's, in PEM form."`

	Connections int64 `json:"connections,omitempty" minimum:"0" maximum:"32" doc:"The most that are open at one time. 0 or absent: 3."`

	Tenant       string `json:"tenant,omitempty" maxLength:"253" doc:"Signs in with OAuth client credentials at this Microsoft 365 tenant."`
	TokenURL     string `json:"token_url,omitempty" maxLength:"2000" doc:"In place of tenant: the HTTPS address of another token service."`
	ClientID     string `json:"client_id,omitempty" maxLength:"254"`
	ClientSecret string `json:"client_secret,omitempty" maxLength:"4096" doc:"If it is left out, the stored one stays, as a password does."`
	Scope        string `json:"scope,omitempty" maxLength:"1000" doc:"Default: https://outlook.office365.com/.default."`
}

// MailTest says where a test e-mail goes.
type MailTest struct {
	Recipient string `json:"recipient" maxLength:"254"`
}

func (s *server) getMailServer(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[MailServer], error) {
	status, err := s.MailServer.Status(ctx, actor)
	return reply(status, err, func(x mailserver.Status) MailServer {
		shown := MailServer{Server: x.Server, TLS: x.TLS, Username: x.Username, From: x.From, CA: x.CA, InFile: x.InFile,
			Tenant: x.Tenant, TokenURL: x.TokenURL, ClientID: x.ClientID, Scope: x.Scope}
		if x.Server != "" {
			shown.Connections = int64(cmp.Or(x.Connections, mail.DefaultConnections))
		}
		return shown
	})
}

func (s *server) setMailServer(ctx context.Context, actor iam.Actor, in *struct{ Body NewMailServer }) (*body[MailServer], error) {
	x := in.Body
	settings := mailserver.Settings{Server: x.Server, TLS: x.TLS, Username: x.Username, From: x.From, CA: x.CA, Connections: int(x.Connections)}
	settings.OAuthClient = mail.OAuthClient{Tenant: x.Tenant, TokenURL: x.TokenURL, ClientID: x.ClientID, Scope: x.Scope}
	secrets := mailserver.Secrets{Password: secret.New(x.Password), ClientSecret: secret.New(x.ClientSecret)}
	if err := s.MailServer.Set(ctx, actor, settings, secrets); err != nil {
		return nil, err
	}
	return s.getMailServer(ctx, actor, nil)
}

func (s *server) deleteMailServer(ctx context.Context, actor iam.Actor, _ *struct{}) error {
	return s.MailServer.Delete(ctx, actor)
}

func (s *server) testMailServer(ctx context.Context, actor iam.Actor, in *struct{ Body MailTest }) error {
	return s.MailServer.Test(ctx, actor, in.Body.Recipient)
}

func (s *server) noticeRoutes(r router) {
	get(r, "/server/notices", "list-server-notices", "List the operator's current notices", byCaller(s.Incidents.Notices, listOf(same[incident.ServerNotice])))
	create(r, "/server/notices", "create-server-notice", "Give notice to all organisations", s.createNotice)
	remove(r, "/server/notices/{id}", "delete-server-notice", "End a notice early", s.deleteNotice)
}

// NewServerNotice is a notice from the operator to all organisations.
type NewServerNotice struct {
	Text  string    `json:"text" maxLength:"800"`
	Until time.Time `json:"until" doc:"The console shows it until then; at most 90 days from now."`
	Mail  bool      `json:"mail,omitempty" doc:"Also send it to the owners of all organisations."`
}

func (s *server) createNotice(ctx context.Context, actor iam.Actor, in *struct{ Body NewServerNotice }) (*body[incident.ServerNotice], error) {
	n, err := s.Incidents.CreateNotice(ctx, actor, in.Body.Text, in.Body.Until, in.Body.Mail)
	return reply(n, err, same[incident.ServerNotice])
}

func (s *server) deleteNotice(ctx context.Context, actor iam.Actor, in *struct {
	ID string `path:"id" maxLength:"100"`
}) error {
	return s.Incidents.DeleteNotice(ctx, actor, in.ID)
}

func (s *server) encryptionRoutes(r router) {
	get(r, "/server/keys", "get-server-keys", "Show what protects the master key, and check that it unlocks",
		byCaller(s.Keys.Status, ServerKeysOf))
	act(r, "/server/keys/rotate", "rotate-server-keys", "Replace the master key and all data keys",
		byCaller(s.Keys.Rotate, ServerKeysOf))
	act(r, "/server/keys/protect", "protect-master-key", "Change what protects the master key, and rotate all keys", s.protectMasterKey)
	get(r, "/orgs/{org}/key", "get-org-key", "Show the age of an organisation's data key", byOrg(s.Keys.OrgStatus, orgKeyOf))
	act(r, "/orgs/{org}/key/rotate", "rotate-org-key", "Seal an organisation's data with a new key from now on",
		byOrg(s.Keys.RotateOrg, orgKeyOf))
}

// KeyProtection says what locks the master key.
type KeyProtection struct {
	Kind    string `json:"kind" enum:"file,vault,aws-kms,pkcs11,systemd"`
	Name    string `json:"name,omitempty" doc:"The key's name, label, alias or ARN, or the name of systemd's credential."`
	Address string `json:"address,omitempty" doc:"Vault: its URL, which must be the server's VAULT_ADDR."`
	Mount   string `json:"mount,omitempty" doc:"Vault: the path of the transit engine. Default: transit."`
}

// ServerKeys describes the master key.
type ServerKeys struct {
	MasterKey   string        `json:"master_key" doc:"The id of the master key in use. It is no secret."`
	Generations int           `json:"generations" doc:"1 at first; each rotation adds one."`
	Since       time.Time     `json:"since" doc:"When the keys in use were made."`
	Protection  KeyProtection `json:"protection"`
	Nodes       []NodeKey     `json:"nodes"`
	Problems    []string      `json:"problems" doc:"What is wrong, each with its remedy."`
	Warnings    []string      `json:"warnings,omitempty" doc:"What will go wrong later, such as a token with a fixed end."`
}

// NodeKey describes one node's copy of the master key.
type NodeKey struct {
	Node       string         `json:"node"`
	Protection *KeyProtection `json:"protection,omitempty" doc:"Absent if the node does not answer."`
	Unlocks    bool           `json:"unlocks" doc:"Whether it could unlock its master key just now."`
}

// OrgKey describes the key that seals an organisation's data.
type OrgKey struct {
	Generations int       `json:"generations" doc:"The newest seals; all of them open."`
	Since       time.Time `json:"since" doc:"When the newest was made."`
}

func orgKeyOf(info keyring.KeyInfo) OrgKey {
	return OrgKey{Generations: info.Generations, Since: info.Since}
}

// ServerKeysOf returns s as the API shows it.
func ServerKeysOf(s keys.Status) ServerKeys {
	out := ServerKeys{
		MasterKey:   s.Master.String(),
		Generations: s.Generations,
		Since:       s.Since,
		Protection:  KeyProtection(s.Protection),
		Problems:    s.Problems,
		Warnings:    s.Warnings,
	}
	for _, n := range s.Nodes {
		node := NodeKey{Node: n.Name, Unlocks: n.Problem == ""}
		if !n.Away {
			node.Protection = new(KeyProtection(n.Protection))
		}
		out.Nodes = append(out.Nodes, node)
	}
	return out
}

func (s *server) protectMasterKey(ctx context.Context, actor iam.Actor, in *struct{ Body KeyProtection }) (*body[ServerKeys], error) {
	status, err := s.Keys.Protect(ctx, actor, keyring.Protection(in.Body))
	return reply(status, err, ServerKeysOf)
}

func (s *server) nameRoutes(r router) {
	single(r, "/server/default-org", "get-default-org", "Show the organisation of user names without a prefix", s.getDefaultOrg)
	replace(r, "/server/default-org", "put-default-org", "Set or unset the organisation of user names without a prefix", s.putDefaultOrg)
	single(r, "/orgs/{org}/rules/client-ids", "get-client-id-rule", "Show which client identifiers %c stands for",
		byOrg(s.registry.Users.AnyClient, clientIDRuleOf))
	replace(r, "/orgs/{org}/rules/client-ids", "put-client-id-rule", "Set which client identifiers %c stands for", s.putClientIDRule)
}

// DefaultOrg is the organisation of MQTT user names without a prefix.
type DefaultOrg struct {
	Org      string   `json:"org" doc:"Its id; empty if there is none."`
	Shadowed []string `json:"shadowed,omitempty" doc:"Up to 100 of its users who still need the prefix, because their names begin with an organisation's id."`
}

// DefaultOrgChoice names the new default organisation.
type DefaultOrgChoice struct {
	Org string `json:"org" maxLength:"6" doc:"The id of an organisation; empty for none."`
}

func (s *server) getDefaultOrg(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[DefaultOrg], error) {
	org, shadowed, err := s.registry.Hostnames.DefaultOrg(ctx, actor)
	if err != nil {
		return nil, err
	}
	return &body[DefaultOrg]{DefaultOrg{Org: string(org), Shadowed: shadowed}}, nil
}

func (s *server) putDefaultOrg(ctx context.Context, actor iam.Actor, in *struct{ Body DefaultOrgChoice }) (*body[DefaultOrg], error) {
	if err := s.registry.Hostnames.SetDefaultOrg(ctx, actor, auth.OrgID(in.Body.Org)); err != nil {
		return nil, err
	}
	return s.getDefaultOrg(ctx, actor, nil)
}

// ClientIDRule says which client identifiers %c stands for in an organisation's rules.
type ClientIDRule struct {
	Any bool `json:"any" doc:"Any identifier that a client chooses, as in Mosquitto. Otherwise only those assigned to the user."`
}

func clientIDRuleOf(anyClient bool) ClientIDRule { return ClientIDRule{Any: anyClient} }

func (s *server) putClientIDRule(ctx context.Context, actor iam.Actor, in *inOrgBody[ClientIDRule]) (*body[ClientIDRule], error) {
	if err := s.registry.Users.SetAnyClient(ctx, actor, in.org(), in.Body.Any); err != nil {
		return nil, err
	}
	return &body[ClientIDRule]{in.Body}, nil
}

// exampleTopic returns a topic on which a device can publish an event, or "".
func exampleTopic(m *mapping.Mapping, id string) string {
	if m == nil {
		return ""
	}
	templates := m.Templates(mapping.Events, id)
	if len(templates) == 0 {
		return ""
	}
	levels := strings.Split(templates[0], "/")
	for i, level := range levels {
		if strings.ContainsAny(level, "+#{") {
			levels[i] = "status"
		}
	}
	return strings.Join(levels, "/")
}
