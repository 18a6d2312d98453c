package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/server/keys"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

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

func (s *server) getServerKeys(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[ServerKeys], error) {
	status, err := s.Keys.Status(ctx, actor)
	return &body[ServerKeys]{Body: ServerKeysOf(status)}, err
}

func (s *server) rotateServerKeys(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[ServerKeys], error) {
	status, err := s.Keys.Rotate(ctx, actor)
	return &body[ServerKeys]{Body: ServerKeysOf(status)}, err
}

func (s *server) protectMasterKey(ctx context.Context, actor iam.Actor, in *struct{ Body KeyProtection }) (*body[ServerKeys], error) {
	status, err := s.Keys.Protect(ctx, actor, keyring.Protection(in.Body))
	return &body[ServerKeys]{Body: ServerKeysOf(status)}, err
}

func (s *server) getOrgKey(ctx context.Context, actor iam.Actor, in *InOrg) (*body[OrgKey], error) {
	info, err := s.Keys.OrgStatus(ctx, actor, in.org())
	return &body[OrgKey]{Body: OrgKey{Generations: info.Generations, Since: info.Since}}, err
}

func (s *server) rotateOrgKey(ctx context.Context, actor iam.Actor, in *InOrg) (*body[OrgKey], error) {
	info, err := s.Keys.RotateOrg(ctx, actor, in.org())
	return &body[OrgKey]{Body: OrgKey{Generations: info.Generations, Since: info.Since}}, err
}
