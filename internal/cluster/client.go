package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

// A Client manages the cluster through the node on this machine. It uses that node's
// key, so it needs no sign-in and also works in a minority.
type Client struct {
	dir  string
	node member
	link *rpc.Conn
}

// Connect connects to the node that runs in dir.
func Connect(ctx context.Context, dir string) (*Client, error) {
	node, nc, err := dialLocal(ctx, dir, serviceNode)
	if err != nil {
		return nil, err
	}
	return &Client{dir, node, rpc.Open(nc, nil)}, nil
}

// DialControl connects to a service of the control group's leader, through the node that runs in dir.
func DialControl(ctx context.Context, dir, service string) (net.Conn, error) {
	_, nc, err := dialLocal(ctx, dir, serviceRelay)
	if err != nil {
		return nil, err
	}
	stop := closeWith(ctx, nc)
	defer stop()
	result, err := exchange[rpc.Error](nc, service)
	if err == nil {
		err = result.Err()
	}
	if err != nil {
		nc.Close()
		return nil, err
	}
	return nc, nil
}

// relay is the node's end of DialControl.
func (c *Cluster) relay(ctx context.Context, _ uint64, nc net.Conn) {
	service, err := readValue[string](nc)
	if err != nil {
		return
	}
	control, err := c.Dial(ctx, Control, service)
	_ = writeValue(nc, rpc.ErrorOf(err)) // the copies below end if this failed
	if err != nil {
		return
	}
	var answers sync.WaitGroup
	defer answers.Wait()
	defer control.Close()
	answers.Go(func() {
		_, _ = io.Copy(nc, control)
		nc.Close()
	})
	_, _ = io.Copy(control, nc)
}

func dialLocal(ctx context.Context, dir, service string) (member, net.Conn, error) {
	self, f, err := load(dir)
	if err != nil {
		return member{}, nil, err
	}
	node := f.get().identify(self.public())
	if node.ID == 0 {
		return node, nil, errRemoved
	}
	local, _ := os.ReadFile(filepath.Join(dir, localName)) // missing before the first start
	nc, err := dial(ctx, self, member{Address: string(local), Key: node.Key}, hello{Service: service})
	if err != nil {
		return node, nil, errs.Wrap(errs.Unavailable, err, node.String()+" is not running; start it with keepmq serve, or ask on another node")
	}
	return node, nc, nil
}

// Close closes the connection.
func (c *Client) Close() error { return c.link.Close() }

// Status returns the node's view of the cluster.
func (c *Client) Status(ctx context.Context) (health.Cluster, error) {
	return getStatus.Call(ctx, c.link, none{})
}

// Invite returns the address and the code with which one new node can call Join within an hour.
func (c *Client) Invite(ctx context.Context) (address string, code secret.String, err error) {
	return c.invite(ctx, addInvite, "")
}

func (c *Client) invite(ctx context.Context, add rpc.Method[[]byte, none], prefix string) (address string, code secret.String, err error) {
	code, hash := c.newCode(prefix)
	_, err = add.Call(ctx, c.link, hash)
	return c.node.Address, code, err
}

// newCode returns the code of an invitation, and the hash that the roster keeps of it.
func (c *Client) newCode(prefix string) (code secret.String, hash []byte) {
	token := make([]byte, tokenSize)
	_, _ = rand.Read(token) // never fails
	return secret.New(prefix + strings.ToLower(codeEncoding.EncodeToString(slices.Concat(c.node.Key, token)))), hashToken(token)
}

// Balance spreads the leaders of groups evenly over the nodes, and returns how many moved.
func (c *Client) Balance(ctx context.Context) (int, error) { return balance.Call(ctx, c.link, none{}) }

// Allow lets a node with seeds join at the address of one that was removed.
func (c *Client) Allow(ctx context.Context, address string) error {
	_, err := allowAddress.Call(ctx, c.link, address)
	return err
}

// Remove removes the node with that number or address, and waits until it has left.
func (c *Client) Remove(ctx context.Context, node string) error {
	id, err := removeNode.Call(ctx, c.link, node)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 15*leaderWait)
	defer cancel()
	for sleep.For(ctx, maintainEvery) {
		s, err := c.Status(ctx)
		exited := id == c.node.ID && errors.Is(err, rpc.ErrBroken)
		if exited || err == nil && !slices.ContainsFunc(s.All(), func(n health.Node) bool { return n.ID == id }) {
			return nil
		}
	}
	return errs.E(errs.Unavailable, "node %d is still leaving; if it runs, leave it until its groups have moved, and see keepmq cluster status", id)
}
