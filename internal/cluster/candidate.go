package cluster

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

// The pause between two surveys of the seeds grows from the first of these values to the second.
const (
	minSurveyPause = 100 * time.Millisecond
	maxSurveyPause = time.Second
)

// A Candidate is a node that has seeds and is not a member yet.
type Candidate struct {
	// Newcomer describes the node. An empty Address stands for the seed that turns out to be this node.
	Newcomer
	Seeds *Seeds
	Dir   string
	Log   *slog.Logger
	// HasData says that the node holds the data of a single server, and so cannot join.
	HasData bool
	// Keep must durably store the cluster's Config.Secret.
	Keep func([]byte) error
	// Waiting is called with each new reason why the node can neither join nor found a cluster.
	Waiting func(why string)

	process string
	calls   *memberCalls
}

// Await answers the other seeds on ln until this node's role is decided, and then closes ln.
// Either the node has joined a cluster in Dir, or the caller must found one with address.
func (c *Candidate) Await(ctx context.Context, ln net.Listener) (found bool, address string, err error) {
	c.process, c.calls = rand.Text(), newMemberCalls()
	ctx, cancel := context.WithCancel(ctx)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer cancel()
	serving.Go(func() { c.answer(ctx, ln) })

	var reason string
	var logged time.Time
	for pause := time.Duration(0); sleep.For(ctx, pause); pause = min(pause+minSurveyPause, maxSurveyPause) {
		found, address, err = c.try(ctx)
		if err == nil {
			return found, address, nil
		}
		if ctx.Err() != nil {
			break
		}
		if err.Error() != reason || time.Since(logged) > repeatWarning {
			reason, logged = err.Error(), time.Now()
			c.Log.Warn("waiting for the cluster", "reason", reason)
			c.Waiting(reason)
		}
	}
	return false, "", ctx.Err()
}

func (c *Candidate) answer(ctx context.Context, ln net.Listener) {
	state := seedState{Holds: holdsNothing, Process: c.process, Seeds: c.Seeds.addresses}
	if c.HasData {
		state.Holds = holdsServer
	}
	port := newSeedPort(c.Seeds, c.Log,
		func() seedState { return state },
		func(application) admission {
			return refusal(errs.E(errs.Unavailable, "it is not a member of a cluster"))
		})
	config := &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		c.calls.note(h)
		return port.configFor(h)
	}}
	rpc.Accept(ctx, ln, func(raw net.Conn) {
		defer closeWith(ctx, raw)()
		_ = raw.SetDeadline(time.Now().Add(helloTimeout))
		nc := conn{tls.Server(raw, config)}
		port.serve(nc, nc.HandshakeContext(ctx))
	})
}

// try surveys the seeds once, and joins their cluster if they have one.
func (c *Candidate) try(ctx context.Context) (found bool, address string, err error) {
	answers := c.Seeds.survey(ctx, c.Seeds.addresses)
	p, err := c.decide(answers)
	if err != nil {
		return false, "", err
	}
	if len(p.joinThrough) > 0 {
		return false, p.address, c.join(ctx, p)
	}
	if c.HasData {
		c.Log.Info("this server becomes the first node of a cluster, with its data", "address", p.address)
		return true, p.address, nil
	}
	if caller := c.calls.await(ctx); caller != "" {
		return false, "", fmt.Errorf("all seeds are empty, but the node of an existing cluster at %s calls this one; "+
			"add it to cluster.seeds, or stop it to begin a new installation", caller)
	}
	if err := ctx.Err(); err != nil {
		return false, "", err
	}
	c.Log.Info("all seeds are empty; founding a new installation", "address", p.address)
	return true, p.address, nil
}

// A plan is what a candidate does next. Without seeds to join through, it founds the cluster.
type plan struct {
	address     string // its own
	joinThrough []string
}

// decide makes a plan from the answers of all seeds, or says why the node must wait.
func (c *Candidate) decide(answers []seedAnswer) (plan, error) {
	p := plan{address: c.Address}
	var holders []seedAnswer // the other seeds with data
	for _, a := range answers {
		switch {
		case a.err != nil:
		case a.Process == c.process:
			if p.address == "" {
				p.address = a.address
			}
		case a.Holds != holdsNothing:
			holders = append(holders, a)
		}
	}
	if err := c.checkOneInstallation(holders); err != nil {
		return p, err
	}
	if p.address == "" {
		return p, joinReasons(errors.New("this node does not find itself among the seeds; if it is not one, set cluster.address"), failures(answers))
	}
	if c.HasData {
		return p, c.checkListed(p.address, answers)
	}
	for _, a := range holders {
		if a.Holds != holdsMember {
			return p, fmt.Errorf("seed %s holds the data of a single server, and has not become the first node yet", a.address)
		}
		p.joinThrough = append(p.joinThrough, a.address)
	}
	if len(holders) > 0 {
		return p, nil
	}
	return p, c.checkFounder(answers)
}

// checkListed refuses a server with data that is not a seed. The seeds would not ask it, and
// would found another installation.
func (c *Candidate) checkListed(address string, answers []seedAnswer) error {
	for _, a := range answers {
		if a.Process == c.process || strings.EqualFold(a.address, address) {
			return nil
		}
	}
	return fmt.Errorf("this node holds data, so it must be a seed; add %s to cluster.seeds on all nodes", address)
}

// checkOneInstallation refuses to choose between the data of two installations.
func (c *Candidate) checkOneInstallation(holders []seedAnswer) error {
	const remedy = "installations are never merged, so correct cluster.seeds, or empty the data folder that is not needed"
	if len(holders) == 0 {
		return nil
	}
	first := holders[0]
	if c.HasData {
		return fmt.Errorf("this node holds the data of a single server, and seed %s holds a different installation; %s", first.address, remedy)
	}
	for _, a := range holders[1:] {
		same := a.Process == first.Process || a.Holds == holdsMember && a.Installation == first.Installation
		if !same {
			return fmt.Errorf("seeds %s and %s hold different installations; %s", first.address, a.address, remedy)
		}
	}
	return nil
}

// checkFounder returns nil if this node must found the cluster. All seeds must answer with the
// same list, and only the first seed on it founds a cluster. So two nodes never both do.
func (c *Candidate) checkFounder(answers []seedAnswer) error {
	if err := failures(answers); err != nil {
		return joinReasons(errors.New("no seed that answers has a cluster, and a new one is founded only when all seeds say that they are empty"), err)
	}
	names := map[string]string{} // by process
	for _, a := range answers {
		if !slices.Equal(a.Seeds, c.Seeds.addresses) {
			return fmt.Errorf("seed %s has other seeds (%s); give all nodes the same cluster.seeds", a.address, strings.Join(a.Seeds, ", "))
		}
		if other := names[a.Process]; other != "" {
			return fmt.Errorf("seeds %s and %s lead to the same node; each needs a name of its own", other, a.address)
		}
		names[a.Process] = a.address
	}
	if answers[0].Process != c.process {
		return fmt.Errorf("all seeds are empty, and %s has not founded the cluster yet", answers[0].address)
	}
	return nil
}

// failures returns why seeds did not answer, or nil if all did.
func failures(answers []seedAnswer) (err error) {
	for _, a := range answers {
		if a.err != nil {
			err = joinReasons(err, a.failure())
		}
	}
	return err
}

// joinReasons is errors.Join on one line.
func joinReasons(first, second error) error {
	switch {
	case first == nil:
		return second
	case second == nil:
		return first
	}
	return fmt.Errorf("%w. %w", first, second)
}

// join applies to one member after the other, until one admits this node.
func (c *Candidate) join(ctx context.Context, p plan) error {
	self, err := makeKey(c.Dir)
	if err != nil {
		return err
	}
	app := application{Newcomer: c.Newcomer, Key: self.public(), Process: c.process, versionStamp: ownStamp}
	app.Address = p.address
	var refusals error
	for _, seed := range p.joinThrough {
		a, err := c.Seeds.apply(ctx, seed, app)
		if err != nil {
			refusals = joinReasons(refusals, fmt.Errorf("seed %s does not admit this node: %w", seed, err))
			continue
		}
		if err := a.store(c.Dir, c.Keep); err != nil {
			return err
		}
		c.Log.Info("joined the cluster", "through", seed, "address", p.address)
		return nil
	}
	return refusals
}
