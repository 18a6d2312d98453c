package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/downlink"
	"github.com/keepmq/keepmq/internal/device/fleetwalk"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Request asks for one command to some devices, or to those that match a group, a type and a condition.
// A broadcast stores its JSON.
type Request struct {
	Devices []records.DeviceName
	Group   string
	Type    string // only the devices that the sender may reach
	Where   string
	Name    string
	Payload []byte        `json:"-"`
	Format  string        // "": it follows from the payload
	TTL     time.Duration // 0: what the type declares, or DefaultTTL
	// Job sends it as an AWS IoT job. That is the default for a type with AWS's topics and no others for commands.
	Job bool
}

func (r *Request) complete() error {
	r.Where = strings.TrimSpace(r.Where)
	if named := len(r.Devices) > 0; named != r.Selector().IsZero() {
		return errs.E(errs.Invalid, "name either devices, or any of a group, a type and a condition")
	}
	return r.completeContent()
}

func (r *Request) completeContent() (err error) {
	if err := checkName("name", r.Name); err != nil {
		return err
	}
	if r.TTL != 0 && (r.TTL < MinTTL || r.TTL > MaxTTL) {
		return errs.E(errs.Invalid, "a command must expire after 1 second to 7 days, not after %v", r.TTL)
	}
	r.Payload, r.Format, err = completePayload(r.Payload, r.Format)
	return err
}

// Send queues a command for each device, or for none if one of them cannot get it. It returns when they
// are stored. Many commands are stored in several transactions; if a later one fails, the error says how far Send got.
func (s *Service) Send(ctx context.Context, a iam.Actor, org auth.OrgID, r Request) ([]Command, error) {
	ctx, reach, err := s.cfg.Devices.Reach(ctx, a, org, rbac.CommandPublish, rbac.SomeDevices)
	if err != nil {
		return nil, err
	}
	if err := r.complete(); err != nil {
		return nil, err
	}
	names, err := s.selectFirst(ctx, reach, r, maxDevices+1)
	if err != nil {
		return nil, outage.Wrap(err)
	}
	if len(names) > maxDevices {
		return nil, errs.NeedsBroadcast.E(errs.Invalid,
			"one answer lists %d commands, and this is for more devices; send it as a broadcast, with POST /command-broadcasts", maxDevices)
	}
	var b Broadcast
	if len(r.Devices) == 0 {
		// Nothing resumes it after a crash, so it is stored as stopped until its last commit.
		b, err = s.newBroadcast(ctx, a, org, r, BroadcastStopped)
		if err != nil {
			return nil, outage.Wrap(err)
		}
		s.sending.Store(b.ID, true)
		defer s.sending.Delete(b.ID)
	}
	commands, err := s.prepare(ctx, reach, org, r, names)
	if err != nil {
		return nil, outage.Wrap(err)
	}
	batchSize := min(maxBatch, maxBatchBytes/max(len(r.Payload), 1))
	if len(commands) > batchSize {
		if err := s.checkRoom(ctx, org, r, commands); err != nil {
			return nil, outage.Wrap(err)
		}
	}
	// Delivery begins at the end, so that its writes do not slow these. A failed commit may have stored commands too.
	defer func() {
		for _, c := range commands {
			s.queueOf(c.Job).Wake(c.Device)
		}
	}()
	stored := 0
	for batch := range slices.Chunk(commands, batchSize) {
		b.Reason = fmt.Sprintf("its request was interrupted after %d of %d devices", stored+len(batch), len(commands))
		if stored+len(batch) == len(commands) {
			b.State, b.Reason = BroadcastQueued, ""
		}
		err := outage.Wrap(s.enqueue(ctx, a, reach, b, batch))
		if err != nil && stored > 0 {
			last := commands[stored-1].Device
			return nil, errs.E(errs.Conflict, "the command is queued only for the first %d of %d devices, up to %s:%s: %s",
				stored, len(commands), last.Type, last.ID, errs.Message(err))
		}
		if err != nil {
			return nil, err
		}
		stored += len(batch)
	}
	return commands, nil
}

// prepare checks a request against each device and its type, and returns the commands to store.
func (s *Service) prepare(ctx context.Context, reach devices.Reach, org auth.OrgID, r Request, names []records.DeviceName) ([]Command, error) {
	commands, err := s.draft(ctx, reach, org, r, names, s.now())
	for _, c := range commands {
		if c.refusal != nil {
			return nil, c.refusal
		}
	}
	return commands, err
}

// refuse fails a command that is not stored yet.
func (c *Command) refuse(why error) {
	c.Status, c.Reason, c.refusal = Failed, errs.Message(why), why
}

// draft returns a command for each device. If a device cannot get it, its command has the status Failed.
func (s *Service) draft(ctx context.Context, reach devices.Reach, org auth.OrgID, r Request, names []records.DeviceName, now time.Time) ([]Command, error) {
	table, err := s.cfg.Access.Topics(ctx, org)
	if err != nil {
		return nil, err
	}
	var targets []records.Device
	var recipients map[downlink.Device][]downlink.Recipient
	var declarations map[string]Declaration
	err = s.cfg.DB.View(ctx, func(tx *store.Tx) error {
		if len(r.Devices) > 0 {
			targets, err = readNamed(ctx, tx, reach, names)
		} else {
			targets, err = readSelected(ctx, tx, org, names)
		}
		if err != nil {
			return err
		}
		recipients, err = downlink.RecipientsOf(ctx, tx, targets)
		if err != nil {
			return err
		}
		declarations, err = declarationsOf(ctx, tx, targets)
		return err
	})
	if err != nil {
		return nil, err
	}
	shared, err := reach.SharedAmong(ctx, s.cfg.DB, names) // a gateway's command can act on its devices, as an edge agent's write does
	if err != nil {
		return nil, err
	}
	refusals := map[string]error{} // by type
	for typ, declaration := range declarations {
		_, refusals[typ] = declaration.admit(typ, r.Name, r.Format, r.Payload)
	}
	commands := make([]Command, 0, len(targets))
	for _, d := range targets {
		id := uuid.NewV7()
		definition := declarations[d.Type].definition(r.Name)
		job, noRoute := checkRoute(table, d, r, definition)
		c := Command{
			ID: id.String(), Device: downlink.Device{Org: org, Type: d.Type, ID: d.ID}, Name: r.Name, Format: r.Format, Payload: r.Payload,
			Status: Queued, Job: job, Created: now, Updated: now, Expires: now.Add(cmp.Or(r.TTL, definition.TTL())),
		}
		switch refusal := cmp.Or(refusals[d.Type], noRoute); {
		case slices.Contains(shared, d.Name()):
			c.refuse(records.SharedGateway(d.Name()))
		case refusal != nil:
			c.refuse(refusal)
		case job:
			c.CanReply = true
		default:
			hasReplies := table.UsesStandard(d.Type) || len(table.Of(d.Type).Replies) > 0
			c.CanReply, c.idField = hasReplies && !definition.NoReply, declarations[d.Type].IDField
		}
		c.recipients, c.ways = recipients[c.Device], topicProbes(table, d, c)
		commands = append(commands, c)
	}
	return commands, nil
}

func declarationsOf(ctx context.Context, tx *store.Tx, targets []records.Device) (map[string]Declaration, error) {
	byType := map[string]Declaration{}
	for _, d := range targets {
		if _, read := byType[d.Type]; read {
			continue
		}
		declaration, err := readDeclaration(ctx, tx, d.Org, d.Type)
		if err != nil {
			return nil, err
		}
		byType[d.Type] = declaration
	}
	return byType, nil
}

// Selector returns the devices of a request that names none.
func (r Request) Selector() selector.Selector {
	return selector.Selector{Type: r.Type, Group: r.Group, Where: r.Where}
}

// Audience describes the devices of a broadcast. Only the request of a Batch can lack a selector.
func (r Request) Audience() string {
	if r.Selector().IsZero() {
		return "the devices of an automation"
	}
	return r.Selector().String()
}

// walk returns a walk through the devices of a request that names none.
func (s *Service) walk(reach devices.Reach, r Request) fleetwalk.Walk {
	return fleetwalk.Walk{DB: s.cfg.DB, Reach: reach, Selector: r.Selector(), Size: s.batch}
}

// selectFirst returns the devices of a request, or an error if it has none. It stops reading once it has enough.
func (s *Service) selectFirst(ctx context.Context, reach devices.Reach, r Request, enough int) ([]records.DeviceName, error) {
	if len(r.Devices) > 0 {
		return r.Devices, nil
	}
	if err := reach.CheckCondition(ctx, s.cfg.DB, r.Where); err != nil {
		return nil, err
	}
	first, err := s.walk(reach, r).First(ctx, enough)
	if err != nil {
		return nil, err
	}
	switch {
	case len(first.Devices) > 0:
		return first.Devices, nil
	case r.Type == "" && r.Where == "":
		return nil, errs.E(errs.Conflict, "group %q has no devices", r.Group)
	case r.Group == "" && r.Where == "":
		return nil, errs.E(errs.Conflict, "device type %q has no devices that you may send commands to", r.Type)
	}
	return nil, errs.E(errs.Conflict, "no device that you may send commands to matches; try the choice with keepmq device list")
}

// readNamed returns the devices that a request names, each once. They must be enabled.
func readNamed(ctx context.Context, tx *store.Tx, reach devices.Reach, names []records.DeviceName) (all []records.Device, _ error) {
	seen := map[records.DeviceName]bool{}
	for _, name := range names {
		if seen[name] {
			continue
		}
		seen[name] = true
		d, err := reach.Device(ctx, tx, name.Type, name.ID)
		if err != nil {
			return nil, err
		}
		if d.Disabled {
			return nil, errs.E(errs.Conflict, "device %s:%s is disabled; enable it first", d.Type, d.ID)
		}
		all = append(all, d)
	}
	return all, nil
}

// readSelected returns the selected devices that still exist. A disabled one gets its command too,
// which waits as it does for one that is offline.
func readSelected(ctx context.Context, tx *store.Tx, org auth.OrgID, names []records.DeviceName) (all []records.Device, _ error) {
	all = make([]records.Device, 0, len(names))
	for some := range slices.Chunk(names, records.NamesAtOnce) {
		q := iam.Statement{Args: []any{org}}
		query := `SELECT ` + records.DeviceColumns + records.FromDevices + `AND (d.type, d.id) IN ` + records.NameList(&q, some)
		found, err := sealed.List(ctx, tx, (*records.Device).ScanRow, query, q.Args...)
		if err != nil {
			return nil, errs.While("read devices", err)
		}
		slices.SortFunc(found, func(a, b records.Device) int { return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.ID, b.ID)) })
		all = append(all, found...)
	}
	return all, nil
}
