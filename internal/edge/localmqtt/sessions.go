package localmqtt

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// Config holds the dependencies that the agent provides to the sessions.
type Config struct {
	// Agent identifies this agent uniquely. The client ids are derived from it.
	Agent string
	// Stored is the data that was last passed to Save, and Marks holds all committed marks.
	Stored []byte
	Marks  *Marks
	Save   func([]byte) error
	// Credentials reads the files that a source names.
	Credentials func(plan.Source) (secret.String, *x509.CertPool, error)
	Gap         func(link.EdgeGap)
	Log         *slog.Logger
}

// A record is the stored state of a session. It holds no secret.
type record struct {
	Key      uint64 `json:"key"` // part of the keys of its marks
	ClientID string `json:"client_id"`
	Chosen   bool   `json:"chosen,omitempty"` // the configuration names the client id
	Source   string `json:"source"`
	access

	Filters []string  `json:"filters,omitempty"` // all that the broker may have
	Began   time.Time `json:"began,omitzero"`    // zero until the first connection
	Resumed bool      `json:"resumed,omitempty"` // the first connection found a session there
	Retired time.Time `json:"retired,omitzero"`  // since when no source needs it
}

// An access holds the configuration keys of a source that say how to reach its broker.
type access struct {
	Address      string `json:"address"`
	Username     string `json:"username,omitempty"`
	PasswordFile string `json:"password_file,omitempty"`
	CAFile       string `json:"ca_file,omitempty"`
}

func accessOf(s *plan.Source) access {
	return access{Address: s.Address, Username: s.Username, PasswordFile: s.PasswordFile, CAFile: s.CAFile}
}

// hasClientIDOf reports whether the record's client id is one that a source may use.
func (r *record) hasClientIDOf(s *plan.Source) bool {
	if s.ClientID == "" {
		return !r.Chosen
	}
	return r.ClientID == s.ClientID
}

// Sessions are the sessions that an agent has at local brokers. One goroutine calls its methods.
type Sessions struct {
	config     Config
	assigned   []*Session
	stopEnding func() // see EndUnused

	saving sync.Mutex // held while the records are written, so that the newest are written last

	mu  sync.Mutex // guards all, and changes to the records in it
	all []*Session
}

// NewSessions returns the stored sessions. None is connected.
func NewSessions(config Config) *Sessions {
	x := &Sessions{config: config, stopEnding: func() {}}
	if len(config.Stored) == 0 {
		return x
	}
	var records []record
	if err := json.Unmarshal(config.Stored, &records); err != nil {
		config.Log.Error("the list of sessions at local brokers cannot be read; those of removed sources will stay there", "err", err)
		return x
	}
	for _, r := range records {
		x.all = append(x.all, &Session{sessions: x, record: r})
	}
	return x
}

// save stores the records if it can. The sources are read in any case.
func (x *Sessions) save() {
	x.saving.Lock()
	defer x.saving.Unlock()
	x.mu.Lock()
	records := []record{}
	for _, s := range x.all {
		records = append(records, s.record)
	}
	x.mu.Unlock()
	stored, _ := json.Marshal(records) // texts, numbers and times of this clock always can be
	if err := x.config.Save(stored); err != nil {
		x.config.Log.Warn("the list of sessions at local brokers cannot be stored", "err", err)
	}
}

func (x *Sessions) broker(source plan.Source) (*Broker, error) {
	password, roots, err := x.config.Credentials(source) // each time, so that a corrected file counts
	if err != nil {
		return nil, err
	}
	return &Broker{Source: source, Password: password, Roots: roots}, nil
}

// matchers decide which session is assigned to a source, in the order of preference.
var matchers = []func(*record, *plan.Source) bool{
	func(r *record, s *plan.Source) bool { return r.Source == s.Name },
	func(r *record, s *plan.Source) bool { return s.ClientID != "" },
	func(r *record, s *plan.Source) bool { return r.Username == s.Username }, // the source was renamed
}

// Assign returns the session of each source, and disconnects the other sessions, which the brokers keep. A session may be
// running only if its source is unchanged since the last call. Call TakeOver on the sessions of all other sources.
func (x *Sessions) Assign(ctx context.Context, sources []*plan.Source) []*Session {
	x.stopEnding()
	assigned := make([]*Session, len(sources))
	x.mu.Lock()
	for _, matches := range matchers {
		for i, source := range sources {
			k := slices.IndexFunc(x.all, func(s *Session) bool {
				r := &s.record
				return r.Address == source.Address && r.hasClientIDOf(source) && matches(r, source) && !slices.Contains(assigned, s)
			})
			if assigned[i] == nil && k >= 0 {
				assigned[i] = x.all[k]
			}
		}
	}
	var stale []*Session
	changed := false
	for i, source := range sources {
		if assigned[i] == nil {
			assigned[i] = x.addLocked(source, assigned)
		}
		s := assigned[i]
		if s.record.access != accessOf(source) {
			stale = append(stale, s)
		}
		if s.record.Source != source.Name || s.record.access != accessOf(source) || !slices.Contains(x.assigned, s) {
			x.adoptLocked(s, source)
			changed = true
		}
	}
	x.mu.Unlock()
	disconnectAll(ctx, stale)
	x.release(ctx, assigned)
	x.assigned = assigned
	if changed {
		x.save()
	}
	return assigned
}

// addLocked adds a session. A source keeps its client id when its address changes, because that
// may be another way to the same broker.
func (x *Sessions) addLocked(source *plan.Source, taken []*Session) *Session {
	r := record{Key: rand.Uint64(), ClientID: source.ClientID, Chosen: source.ClientID != "", access: accessOf(source)}
	for _, old := range x.all {
		if r.ClientID == "" && old.record.Source == source.Name && !old.record.Chosen && !slices.Contains(taken, old) {
			r.ClientID = old.record.ClientID
		}
	}
	for attempt := 0; r.ClientID == ""; attempt++ { // a renamed source may have the first
		digest := sha256.Sum256(fmt.Append(nil, x.config.Agent, "\x00", source.Name, "\x00", attempt))
		id := clientIDPrefix + hex.EncodeToString(digest[:])[:clientIDSuffix]
		if !slices.ContainsFunc(x.all, func(s *Session) bool { return s.record.ClientID == id }) {
			r.ClientID = id
		}
	}
	s := &Session{sessions: x, record: r}
	x.all = append(x.all, s)
	return s
}

// adoptLocked assigns a session to a source. The broker may have the filters that were
// subscribed for the source under another address.
func (x *Sessions) adoptLocked(s *Session, source *plan.Source) {
	r := &s.record
	r.Source, r.access, r.Retired = source.Name, accessOf(source), time.Time{}
	for _, other := range x.all {
		if other.record.ClientID == r.ClientID && other.record.Source == r.Source {
			filters := slices.Concat(r.Filters, other.record.Filters)
			slices.Sort(filters)
			r.Filters = slices.Compact(filters)
		}
	}
}

// release disconnects the sessions that are no longer assigned, except those from which another is to take over.
func (x *Sessions) release(ctx context.Context, assigned []*Session) {
	var releasing sync.WaitGroup
	defer releasing.Wait()
	for _, old := range x.assigned {
		if slices.Contains(assigned, old) {
			continue
		}
		var next *Session // of the same source, whose address or client id has changed
		if i := slices.IndexFunc(assigned, func(s *Session) bool { return s.record.Source == old.record.Source }); i >= 0 {
			next = assigned[i]
		}
		if next != nil && next.conn == nil && old.conn != nil && next.record.Address == old.record.Address {
			next.predecessor = old
			continue
		}
		releasing.Go(func() {
			old.disconnect(ctx)
			if next != nil && next.record.Began.IsZero() {
				next.inheritMarks(old)
			}
		})
	}
}

// Close disconnects all sessions, of which none may be running. The brokers keep them.
func (x *Sessions) Close(ctx context.Context) {
	x.stopEnding()
	disconnectAll(ctx, x.assigned)
}

func disconnectAll(ctx context.Context, sessions []*Session) {
	var closing sync.WaitGroup
	for _, s := range sessions {
		closing.Go(func() { s.disconnect(ctx) })
	}
	closing.Wait()
}
