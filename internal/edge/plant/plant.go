// Package plant reads the sources of a configuration. Each runs by itself, so one that
// fails stops no other. The package scales and checks their values, and remembers the
// last value and problem of each point.
package plant

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/edge/modbus"
	"github.com/keepmq/keepmq/internal/edge/opcua"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// Files gives sources access to the files in the agent's folder.
type Files struct {
	Secret   func(name string) ([]byte, error)
	Identity func() (tls.Certificate, error) // for OPC UA
}

// A Plant is the sources of one configuration. A [Runner] runs it.
type Plant struct {
	boards []*board
	buses  map[string]*modbus.Bus

	keep Keep
	log  *slog.Logger
}

// New prepares the sources of p.
func New(p plan.Plan, files Files, keep Keep, log *slog.Logger) *Plant {
	x := &Plant{buses: map[string]*modbus.Bus{}, keep: keep, log: log}
	names := &channelNames{taken: map[string]bool{}}
	for _, s := range p.Sources {
		b := x.newBoard(s, names)
		if s.Protocol == plan.OPCUA {
			server := &opcua.Server{Source: s, Identity: files.Identity}
			b.read = func(ctx context.Context, report plan.Report) error {
				password, _, err := files.load(s) // each time, so that a corrected file counts
				if err != nil {
					return err
				}
				server.Password = password
				return server.Run(ctx, report)
			}
		}
		if s.Modbus() {
			x.buses[s.Target] = cmp.Or(x.buses[s.Target], modbus.NewBus(s))
		}
		x.boards = append(x.boards, b)
	}
	return x
}

// newBoard returns the board of a source, and reserves the channels of its points.
func (p *Plant) newBoard(s plan.Source, names *channelNames) *board {
	b := &board{source: s, keep: p.keep, names: names, log: p.log.With("source", s.Name), points: make([]point, len(s.Points))}
	for i := range s.Points {
		b.points[i].own.name = s.Points[i].Name
		names.taken[s.Channel(s.Points[i].Name)] = true
	}
	return b
}

// Check reports a file that p needs and the device lacks.
func (f Files) Check(p plan.Plan) error {
	for _, s := range p.Sources {
		if _, _, err := f.load(s); err != nil {
			return fmt.Errorf("source %s: %w", s.Name, err)
		}
	}
	return nil
}

func (f Files) load(s plan.Source) (password secret.String, roots *x509.CertPool, err error) {
	var b []byte
	if s.PasswordFile != "" {
		if b, err = f.Secret(s.PasswordFile); err != nil {
			return password, nil, err
		}
		password = secret.New(strings.TrimRight(string(textfile.Text(b)), "\r\n"))
	}
	if s.CAFile != "" {
		roots = x509.NewCertPool()
		if b, err = f.Secret(s.CAFile); err == nil && !roots.AppendCertsFromPEM(textfile.PEM(b)) {
			err = fmt.Errorf("ca_file %s holds no certificate", s.CAFile)
		}
	}
	return password, roots, err
}

// Health returns, by the name of each source, why it gives no values, or "" if it works.
func (p *Plant) Health() map[string]string {
	all := map[string]string{}
	for _, b := range p.boards {
		all[b.source.Name] = b.health()
	}
	return all
}

// HealthBefore returns the health of an earlier plant by the names that its sources have in
// p. A source whose name is new takes the place of one that is gone and had its address.
func (p *Plant) HealthBefore(old *Plant, health map[string]string) map[string]string {
	before, now := maps.Clone(health), p.Health()
	for _, gone := range old.boards {
		if _, stays := now[gone.source.Name]; stays {
			continue
		}
		for _, b := range p.boards {
			if _, known := before[b.source.Name]; !known && b.place() == gone.place() {
				before[b.source.Name] = health[gone.source.Name]
				break
			}
		}
	}
	return before
}

// Devices returns the sources that are devices of their own, with those devices.
func (p *Plant) Devices() map[string]string {
	devices := map[string]string{}
	for _, b := range p.boards {
		if b.source.Device != "" {
			devices[b.source.Name] = b.source.Device
		}
	}
	return devices
}

// Heard is the MQTT points that have had a value, by broker, user, topic and field.
type Heard map[[4]string]bool

func heardKey(s *plan.Source, p *plan.Point) [4]string {
	return [4]string{s.Address, s.Username, p.Topic, p.Field}
}

// Heard returns the MQTT points that work.
func (p *Plant) Heard() Heard {
	heard := Heard{}
	for _, b := range p.boards {
		b.mu.Lock()
		for i := range b.points {
			if b.source.MQTT() && b.points[i].works() {
				heard[heardKey(&b.source, &b.source.Points[i])] = true
			}
		}
		b.mu.Unlock()
	}
	return heard
}

// Trust counts the points that worked in an earlier configuration as working, so that a
// trial need not wait for a device that sends once an hour. Call it before the plant starts.
func (p *Plant) Trust(heard Heard) {
	for _, b := range p.boards {
		for i := range b.points {
			b.points[i].own.answered = heard[heardKey(&b.source, &b.source.Points[i])]
		}
	}
}

// Starting reports whether a source has neither answered nor failed yet.
func (p *Plant) Starting() bool {
	return slices.ContainsFunc(p.boards, func(b *board) bool { return b.health() == starting })
}

// Problems returns the sources and points that cannot be read. Each failing source gets its share of the list.
func (p *Plant) Problems() (all []link.EdgeProblem) {
	var each [][]link.EdgeProblem
	for _, b := range p.boards {
		if some := b.problems(); some != nil {
			each = append(each, some)
		}
	}
	for _, some := range each {
		all = append(all, some[:min(len(some), link.MaxProblems/len(each))]...)
	}
	return all
}

// Values returns the last value of each point that has had one.
func (p *Plant) Values() (all []link.EdgeValue) {
	for _, b := range p.boards {
		all = b.values(all)
	}
	return all
}

// guarded turns a driver's panic into an error.
func guarded(f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the driver failed: %v", p)
		}
	}()
	return f()
}
