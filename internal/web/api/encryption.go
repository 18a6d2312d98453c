package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/operations/keys"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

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
