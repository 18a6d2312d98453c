package brokerlink

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/catchup"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A verdict is control's answer about a client.
type verdict struct {
	Grant    *auth.Spec // without its Common; nil: there is none
	Common   int        // its number on this link, from 1; 0: there is none
	Restored string     // see broker.Config.Restored
	Reply    []byte     // for the client
	Exchange uint64     // continues an authentication exchange

	Sets   []setNumber      `cbor:",omitempty"` // the large sets of devices, which Grant lacks
	Newest catchup.Position `cbor:",omitzero"`  // the latest change that Grant may depend on
}

type common struct {
	Roots   []string
	Rules   []auth.Rule
	Guarded []topic.Filter
}

const getCommon rpc.Method[int, common] = "control.common"

var errGrant = errs.E(errs.Unavailable, "the broker does not understand this client's rights; upgrade it")

func (p *peer) verdict(g *auth.Grant, err error) (verdict, error) {
	if err != nil || g == nil {
		return verdict{}, err
	}
	s := g.Spec()
	v := verdict{Grant: &s, Restored: p.hub.cfg.Broker.Restored(s.Principal.Org), Newest: p.hub.newest()}
	p.packDeviceRules(&v)
	if s.Common != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		if !slices.Contains(p.commons, s.Common) { // a program has only a few
			p.commons = append(p.commons, s.Common)
		}
		v.Common, s.Common = slices.Index(p.commons, s.Common)+1, nil
	}
	return v, nil
}

func (p *peer) common(_ context.Context, number int) (c common, _ error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if number < 1 || number > len(p.commons) {
		return c, errGrant
	}
	c.Roots, c.Rules, c.Guarded = p.commons[number-1].Parts()
	return c, nil
}

// grant builds the grant of a verdict, which must have one.
func (f *Front) grant(ctx context.Context, u *uplink, v verdict) (_ *auth.Grant, err error) {
	if v.Grant == nil || slices.ContainsFunc(v.Grant.Rules, unknownAction) {
		return nil, errGrant
	}
	if v.Grant.Common, err = u.common(ctx, v.Common); err != nil {
		return nil, err
	}
	if err := u.unpackDeviceRules(ctx, v); err != nil {
		return nil, err
	}
	u.cursor.raiseNewest(v.Newest)
	f.restored.Store(v.Grant.Principal.Org, v.Restored)
	return auth.NewGrant(*v.Grant), nil
}

// common returns the one copy of a Common that all grants of this link share.
func (u *uplink) common(ctx context.Context, number int) (*auth.Common, error) {
	if number == 0 {
		return nil, nil
	}
	shared, ok := u.commons.Load(number)
	if !ok {
		c, err := getCommon.Call(ctx, u.conn, number)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(c.Rules, unknownAction) {
			return nil, errGrant
		}
		shared, _ = u.commons.LoadOrStore(number, auth.NewCommon(c.Roots, c.Rules, c.Guarded))
	}
	return shared.(*auth.Common), nil
}

func unknownAction(r auth.Rule) bool { return r.Action > auth.Receive }
