package node

import (
	"context"
	"net"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/pki/caremote"
	"github.com/keepmq/keepmq/internal/server/config"
)

// offerInvitations lets identity fetch the invitation code that an operator would otherwise have to copy.
func (a *Authority) offerInvitations(ctx context.Context, who *caremote.Identity) error {
	peers, err := openPeers(a.config, config.RoleCA)
	if a.identity = peers[config.RoleIdentity]; a.identity == nil {
		return err
	}
	var m rpc.Mux
	inviteToCA.Handle(&m, func(ctx context.Context, _ struct{}) (caInvitation, error) {
		code, err := caremote.Invite(ctx, a.db, who)
		return caInvitation{code.Reveal(), a.Port()}, err
	})
	a.identity.Greet = a.folder.greetIdentity
	a.identity.Offer(linkInvite, func(_ context.Context, nc net.Conn) { rpc.Open(nc, &m).Wait() })
	a.linkListener, err = linkSocket(ctx, a.config)
	if err != nil {
		return err
	}
	a.onClose(a.linkListener.Close)
	return nil
}

// pairWithCA pairs a new identity with the ca role, and waits for that as long as it takes.
func (id *identity) pairWithCA(ctx context.Context) error {
	if id.peers[config.RoleCA] == nil {
		return nil
	}
	for warned := (time.Time{}); ; {
		if linked, err := caremote.Linked(ctx, id.db); linked || err != nil {
			return err
		}
		err := id.joinCA(ctx)
		if errs.CodeOf(err) != errs.Unavailable || !sleep.For(ctx, time.Second) {
			return err
		}
		if time.Since(warned) > roleWait {
			id.log.Warn("waiting for the ca role", "err", err)
			warned = time.Now()
		}
	}
}

func (id *identity) joinCA(ctx context.Context) error {
	nc, err := id.peers[config.RoleCA].Dialer(linkInvite)(ctx)
	if err != nil {
		return err
	}
	conn := rpc.Open(nc, nil)
	defer conn.Close()
	x, err := inviteToCA.Call(ctx, conn, struct{}{})
	if err != nil {
		return err
	}
	host, _, _ := net.SplitHostPort(id.config.Link.Peers[config.RoleCA].Address)
	return caremote.Join(ctx, id.db, id.ring, net.JoinHostPort(host, strconv.Itoa(x.Port)), secret.New(x.Code))
}
