package opcua

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

const (
	// checkEvery is how often a server is asked whether it is still there, and for its
	// namespaces and its time.
	checkEvery = 2 * time.Second
	// retryEvery is how often the agent asks again for what a server has refused.
	retryEvery = time.Minute
	// maxResumes is how often a session is resumed without any progress in between.
	maxResumes = 3
	// warningFirst is how long a warning of lost changes keeps others from replacing it.
	warningFirst = 45 * time.Second
	// maxBatch is about how many samples go into one report.
	maxBatch = 2000
)

// A watcher reads the points of a source in one session. Every point starts out polled. Once
// it has a good value it is monitored, if the server allows that, and it is polled again
// whenever the server stops monitoring it.
type watcher struct {
	server  *Server
	source  *plan.Source
	session *session
	types   *typeCache
	points  []*point
	seed    maphash.Seed

	subscription   *subscription // nil while there is none
	subscribeAfter time.Time
	lastHandle     uint32

	nextCheck time.Time
	resumes   int
	warned    time.Time

	report plan.Report
	batch  []plan.Sample // not reported yet
}

// Run reports each change of the source's points, and all of them at each heartbeat,
// until ctx ends or the connection fails.
func (s *Server) Run(ctx context.Context, report plan.Report) error {
	w, err := s.connect(ctx)
	if err != nil {
		return err
	}
	w.report = report
	defer s.disconnect(w)
	if w.resumes > 0 {
		report(nil) // no value may have changed
	}
	for err == nil {
		err = w.step(ctx)
	}
	w.flush()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("the session failed: %w", err)
}

// connect resumes the last session if the server still has it, or else opens a new one.
func (s *Server) connect(ctx context.Context) (*watcher, error) {
	offered, err := s.endpoints(ctx)
	if err != nil {
		return nil, err
	}
	c, err := s.credentials(offered)
	if err != nil {
		return nil, err
	}
	if w := s.suspended; w != nil {
		channel, err := openChannel(ctx, c.source, c.security)
		if err != nil {
			return nil, fmt.Errorf("cannot connect: %w", err)
		}
		s.suspended = nil
		if w.session.resume(ctx, c, channel) == nil {
			w.resumed()
			return w, nil
		}
	}
	session, err := openSession(ctx, c)
	if err != nil {
		return nil, err
	}
	if s.firstURIs == nil {
		s.firstURIs = map[uint16]string{}
	}
	w := &watcher{server: s, source: &s.Source, session: session, types: newTypeCache(session), seed: maphash.MakeSeed()}
	for i := range s.Source.Points {
		w.points = append(w.points, &point{index: i})
	}
	return w, nil
}

// disconnect closes the session, unless the connection failed and the session can be resumed.
func (s *Server) disconnect(w *watcher) {
	if w.session.channel.broken && w.session.resumable() && w.resumes < maxResumes {
		w.session.channel.close()
		s.suspended = w
		return
	}
	w.session.close()
}

// resumed discards the state that may have changed while there was no connection.
func (w *watcher) resumed() {
	w.resumes++
	w.nextCheck = time.Time{}
	w.types.reset()
	for _, p := range w.points {
		p.due, p.held, p.lateness = time.Time{}, nil, 0
	}
	if w.subscription != nil {
		w.subscription.resumed()
	}
}

// step does the work that is due, and then waits for notifications or until more work is due.
func (w *watcher) step(ctx context.Context) error {
	if !time.Now().Before(w.nextCheck) {
		if err := w.check(ctx); err != nil {
			return err
		}
	}
	if err := w.receive(ctx); err != nil {
		return err
	}
	if err := w.poll(ctx); err != nil {
		return err
	}
	if err := w.subscribe(ctx); err != nil {
		return err
	}
	w.flush()
	wake := w.nextCheck
	for _, p := range w.points {
		if p.node != nil && p.due.Before(wake) {
			wake = p.due
		}
	}
	return w.session.channel.idle(ctx, wake)
}

// check also keeps the session alive, and repeats the warnings that still hold.
func (w *watcher) check(ctx context.Context) error {
	if _, err := w.checkNamespaces(ctx); err != nil {
		return err
	}
	v, err := w.session.readAttribute(ctx, standardNode(id.Server_ServerStatus_State), ua.AttributeIDValue)
	if err != nil {
		return err
	}
	w.nextCheck = time.Now().Add(checkEvery)
	w.repeatWarnings(ua.ServerState(v.scalar(ua.TypeIDInt32).uint32()))
	if w.subscription != nil && w.subscription.silent(w.source.Timeout) && len(w.session.channel.unclaimed) == 0 {
		return w.unsubscribe(ctx, "the subscription went silent")
	}
	return nil
}

// repeatWarnings reports the ongoing problems. A source shows one warning, so they are
// joined. A recent warning of lost changes takes precedence over them.
func (w *watcher) repeatWarnings(state ua.ServerState) {
	var all []string
	if state != ua.ServerStateRunning {
		all = append(all, fmt.Sprintf("the server is in %v, so its values may be old", state))
	}
	if warning := w.session.clock.warning(); warning != "" {
		all = append(all, warning)
	}
	var slowest time.Duration
	late := false
	for _, p := range w.points {
		if p.item != nil {
			slowest = max(slowest, p.item.sampling)
		} else if p.usable && p.lateness >= tooLate {
			late = true
		}
	}
	if slowest > w.source.Interval*3/2 {
		all = append(all, fmt.Sprintf("the server samples only every %v, so shorter changes are missed; set interval to that", slowest))
	}
	if late {
		all = append(all, fmt.Sprintf("the points that the server does not monitor cannot be polled every %v; raise interval", w.pollPeriod()))
	}
	if len(all) > 0 && time.Since(w.warned) > warningFirst {
		w.add(plan.Sample{Point: plan.WholeSource, Warning: strings.Join(all, "; also, ")})
	}
}

// checkNamespaces reports whether the server has renumbered its namespaces. If so, the values
// since the last check may be those of other nodes, and all points start over. It is called
// between receiving values and reporting them.
func (w *watcher) checkNamespaces(ctx context.Context) (renumbered bool, err error) {
	namespaces, err := w.session.readNamespaces(ctx)
	if err != nil {
		return false, err
	}
	old := w.session.namespaces
	if old != nil && slices.Equal(old, namespaces) {
		return false, nil
	}
	w.session.namespaces = append([]string{}, namespaces...)
	renumbered = len(namespaces) < len(old) || !slices.Equal(old, namespaces[:len(old)])
	w.types.reset()
	for _, p := range w.points {
		if p.node == nil || renumbered {
			w.resolve(p)
		}
	}
	if !renumbered {
		return false, nil
	}
	return true, w.unsubscribe(ctx, "the server renumbered its namespaces")
}

func (w *watcher) resolve(p *point) {
	node, err := w.server.resolve(w.source.Points[p.index].Node, w.session.namespaces)
	p.node, p.due, p.usable = node, time.Time{}, false
	if err != nil {
		p.digest = 0
		w.add(plan.Sample{Point: p.index, Fault: err.Error()})
	}
}

func (w *watcher) add(samples ...plan.Sample) {
	w.batch = append(w.batch, samples...)
	if len(w.batch) >= maxBatch {
		w.flush()
	}
}

// warn reports that something happened to the whole source.
func (w *watcher) warn(text string) {
	w.warned = time.Now()
	w.add(plan.Sample{Point: plan.WholeSource, Warning: text})
}

func (w *watcher) flush() {
	if len(w.batch) > 0 {
		w.report(w.batch)
		w.batch = nil
	}
}
