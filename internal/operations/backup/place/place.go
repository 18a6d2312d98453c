// Package place stores named objects in a folder, an S3 bucket or on an SFTP server.
//
// An object appears whole or not at all. Connections are encrypted and their
// server is verified; there is no switch for either.
package place

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
)

const (
	maxObject = 512 << 20
	dialTime  = 15 * time.Second
	callTime  = 10 * time.Minute // for one object
)

// ErrLocked is wrapped by the error of a Delete that a retention period or a legal hold forbids.
var ErrLocked = errors.New("the bucket's Object Lock protects it")

// A Place holds objects whose names are slash-separated paths.
type Place interface {
	Put(ctx context.Context, name string, data []byte) error
	// Get returns fs.ErrNotExist for a missing object.
	Get(ctx context.Context, name string) ([]byte, error)
	// List returns the names directly inside a folder, which need not exist.
	List(ctx context.Context, dir string) ([]string, error)
	// Delete removes an object with all its versions. A missing one is no error.
	Delete(ctx context.Context, name string) error
	Close() error
}

// An Access says where a place is, and holds the secrets to reach it. It prints as its address.
type Access struct {
	Address string `json:"address" maxLength:"1000" doc:"An absolute path, s3://BUCKET/PATH or sftp://USER@HOST/PATH."`

	Endpoint  string `json:"endpoint,omitempty" doc:"S3: https://HOST[:PORT]. Default: Amazon."`
	Region    string `json:"region,omitempty"`
	AccessKey string `json:"access_key,omitempty"`
	SecretKey string `json:"secret_key,omitempty"`
	CA        string `json:"ca,omitempty" doc:"S3: the authority of the endpoint, as PEM."`

	SessionToken string `json:"session_token,omitempty" doc:"S3: belongs to temporary keys."`
	Role         string `json:"role,omitempty" maxLength:"2048" doc:"S3: instance, container or web-identity for the server's own role, or the ARN of a role to assume with the keys."`

	SSHKey   string   `json:"ssh_key,omitempty" doc:"SFTP: a private key without a passphrase."`
	HostKeys []string `json:"host_keys,omitempty" doc:"SFTP: the server's public keys."`

	HostAuthorities []string `json:"host_authorities,omitempty" doc:"SFTP: public keys that may sign the server's certificate."`
	RevokedKeys     []string `json:"revoked_keys,omitempty" doc:"SFTP: public keys that are never accepted."`
}

func (a Access) String() string { return a.Address }

// Open connects to a place.
func Open(ctx context.Context, a Access) (Place, error) {
	if filepath.IsAbs(a.Address) {
		return openFolder(a.Address)
	}
	u, err := url.Parse(a.Address)
	if err != nil || u.Host == "" || u.Scheme != "s3" && u.Scheme != "sftp" {
		return nil, errs.E(errs.Invalid, "a place is an absolute path, s3://BUCKET/PATH or sftp://USER@HOST/PATH")
	}
	if _, has := u.User.Password(); has {
		return nil, errs.E(errs.Invalid, "the address must not hold a password; SFTP takes a key, and S3 takes AWS_SECRET_ACCESS_KEY")
	}
	if u.Scheme == "s3" {
		return openS3(a, u.Host, strings.Trim(u.Path, "/"), dial)
	}
	return openSFTP(ctx, a, u)
}

// A dialFunc opens a TCP connection.
type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	d := net.Dialer{Timeout: dialTime}
	return d.DialContext(ctx, network, address)
}

func readObject(r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, maxObject+1))
	if len(b) > maxObject {
		return nil, fmt.Errorf("an object has more than %d bytes", maxObject)
	}
	return b, err
}
