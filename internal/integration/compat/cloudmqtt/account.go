package cloudmqtt

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"math/big"
	"strconv"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/integration/compat"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// An instance is an organisation. It has no apikey: tokens of API keys are shown once,
// when they are made, and clients look for this in every answer.
type instance struct {
	ID    any    `json:"id"`
	Name  string `json:"name"`
	URL   string `json:"url"`
	Ready bool   `json:"ready"`
}

// instanceOf shows an id that is a number as one: clients count on it.
func (s *server) instanceOf(o records.Org) instance {
	i := instance{ID: string(o.ID), Name: o.Name, URL: s.Broker(), Ready: true}
	if n, err := strconv.Atoi(string(o.ID)); err == nil && strconv.Itoa(n) == string(o.ID) {
		i.ID = json.Number(o.ID)
	}
	return i
}

// newID returns an id of an organisation that is a number.
func newID() (auth.OrgID, error) {
	n, err := rand.Int(rand.Reader, big.NewInt(900_000))
	if err != nil {
		return "", err
	}
	return auth.OrgID(strconv.FormatInt(100_000+n.Int64(), 10)), nil
}

// createInstance makes an organisation. Plans and regions are the platform's, and left
// alone.
func (s *server) createInstance(ctx context.Context, c *compat.Call) (any, error) {
	const attempts = 20 // even if half of all numbers are taken, one in a million fails
	var in struct{ Name string }
	if err := read(c, &in); err != nil {
		return nil, err
	}
	for n := 1; ; n++ {
		id, err := newID()
		if err != nil {
			return nil, err
		}
		o, err := s.Registry.Orgs.CreateOrg(ctx, c.Actor, records.Org{ID: id, Name: in.Name, Profile: records.ProfilePlain})
		if errs.CodeOf(err) == errs.Conflict && n < attempts {
			continue
		}
		if err != nil {
			return nil, err
		}
		return s.instanceOf(o), nil
	}
}

// find returns the organisation of the path. One with other topics is no instance, and
// safe from whoever deletes these.
func (s *server) find(ctx context.Context, c *compat.Call) (records.Org, error) {
	o, err := s.Registry.Orgs.Org(ctx, c.Actor, auth.OrgID(c.Path("id")))
	if err == nil && !isInstance(o) {
		err = errs.E(errs.NotFound, "organisation %q is not an instance", string(o.ID))
	}
	return o, err
}

// listInstances lists the organisations that are instances.
func (s *server) listInstances(ctx context.Context, c *compat.Call) (any, error) {
	all := []instance{}
	for p := (iam.Page{Limit: 1000}); ; {
		orgs, next, err := s.Registry.Orgs.Orgs(ctx, c.Actor, p)
		if err != nil {
			return nil, err
		}
		for _, o := range orgs {
			if isInstance(o) {
				all = append(all, s.instanceOf(o))
			}
		}
		if next == "" {
			return all, nil
		}
		p.After = next
	}
}

func (s *server) getInstance(ctx context.Context, c *compat.Call) (any, error) {
	o, err := s.find(ctx, c)
	if err != nil {
		return nil, err
	}
	return s.instanceOf(o), nil
}

func (s *server) updateInstance(ctx context.Context, c *compat.Call) (any, error) {
	var in struct{ Name string }
	if err := read(c, &in); err != nil {
		return nil, err
	}
	o, err := s.find(ctx, c)
	if err == nil && in.Name != "" && in.Name != o.Name {
		o.Name = in.Name
		o, err = s.Registry.Orgs.UpdateOrg(ctx, c.Actor, o)
	}
	if err != nil {
		return nil, err
	}
	return s.instanceOf(o), nil
}

func (s *server) deleteInstance(ctx context.Context, c *compat.Call) (any, error) {
	o, err := s.find(ctx, c)
	if err != nil {
		return nil, err
	}
	return nil, s.Registry.Orgs.DeleteOrg(ctx, c.Actor, o.ID)
}

// isInstance reports whether an organisation behaves like a Mosquitto of its own.
func isInstance(o records.Org) bool { return !o.Watson && !o.Hemtjanst }
