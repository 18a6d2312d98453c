package mapper

import (
	"context"
	"encoding/json"
	"slices"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	// maxCached bounds the devices that a directory remembers.
	maxCached = 250_000
	// recountAfter is how long the count of a type's devices is cached.
	recountAfter = 5 * time.Second
	maxInfo      = 200 // characters of one field of a device's description
)

// A deviceKey is a device as topics name it.
type deviceKey struct{ typ, name string }

// A device exists, or will once the batch is committed.
type device struct {
	key       deviceKey
	principal auth.Principal
	created   time.Time
	info      records.DeviceInfo
	speaker   speaker

	clients     []auth.Principal // that the registry was told of
	independent bool             // it was known to have its own credential at its last message
	hasSpoken   bool             // an earlier message came with its own credential
	firstOwnAt  int64            // when the last such message arrived that the registry did not yet know of

	// The last answer of mayBeOwn, which every message needs.
	asked         auth.Principal
	askedMayBeOwn bool

	// The state that presence has for it, so that most messages need not be reported.
	steady      atomic.Bool
	registrar   atomic.Pointer[Registrar] // is told when it is no longer steady
	saidOffline bool
	topics      []string // at most maxObservedTopics

}

// A change holds the data that a batch has to write for a device.
type change struct {
	register  bool
	maker     auth.Principal
	metadata  string
	described bool
	via       bool // its speaker is new
	state     string
}

// A deviceCount is how many devices a type has.
type deviceCount struct {
	devices int
	class   string
	at      time.Time
}

// A directory finds and registers the devices of one organisation, and remembers them.
type directory struct {
	s     *Service
	org   auth.OrgID
	table *mapping.Table

	conditions map[string]selector.Condition // by type

	deletions uint64 // the deletion count for which the other fields are valid
	devices   map[deviceKey]*device
	counts    map[string]*deviceCount
	located   map[deviceKey]string // the real types of devices whose topics are shared

	// Of the current batch.
	missing        map[deviceKey]bool
	changed        map[*device]*change
	contradictions map[devicePublisher]string
	credentials    map[auth.Principal]string // their metadata
	known          access.MappedDevices
	uses           []devices.ClientUse          // that may not be stored
	topics         map[devices.DeviceTopic]bool // that are not known
}

// begin starts a batch. It forgets anything that a failed batch or a deletion may have made wrong.
func (dir *directory) begin() {
	deletions := dir.s.Devices.Deletions()
	if dir.devices == nil || deletions != dir.deletions || len(dir.changed)+len(dir.uses) > 0 {
		dir.deletions, dir.devices, dir.counts = deletions, map[deviceKey]*device{}, map[string]*deviceCount{}
		dir.missing, dir.changed = map[deviceKey]bool{}, map[*device]*change{}
		dir.topics, dir.contradictions = map[devices.DeviceTopic]bool{}, map[devicePublisher]string{}
		dir.located, dir.credentials, dir.conditions = map[deviceKey]string{}, map[auth.Principal]string{}, map[string]selector.Condition{}
	}
	dir.uses = nil
	clear(dir.topics)
	clear(dir.missing)
	clear(dir.credentials)
	clear(dir.contradictions)
	for key := range dir.located {
		if len(dir.located) <= maxCached {
			break
		}
		delete(dir.located, key)
	}
	// Evicting at random keeps some hits when a larger fleet reports in turn.
	for key := range dir.devices {
		if len(dir.devices) <= maxCached {
			break
		}
		delete(dir.devices, key)
	}
}

func (dir *directory) view(ctx context.Context, fn func(*store.Tx) error) error {
	return dir.s.DB.View(store.ForOrg(ctx, string(dir.org)), fn)
}

// find returns a device, and registers it if it may. The refusal says why there is none, or what a new one did not get.
func (dir *directory) find(ctx context.Context, key deviceKey, fresh newDevice, registers bool) (*device, refusal, error) {
	if d := dir.devices[key]; d != nil {
		return d, refusal{}, nil
	}
	m := dir.table.Of(key.typ)
	if m == nil {
		return nil, refusal{kind: kindUnknown}, nil
	}
	id, valid := m.DeviceID(key.name)
	if !valid {
		return nil, refusal{kind: kindInvalidID}, nil
	}
	d, err := dir.load(ctx, key, id)
	if d != nil || err != nil || !registers || dir.awaitsModel(key.typ, fresh.update) {
		return d, refusal{}, err
	}
	return dir.register(ctx, key, id, fresh)
}

// load returns a device that is in the registry, or nil.
func (dir *directory) load(ctx context.Context, key deviceKey, id string) (*device, error) {
	if dir.missing[key] {
		return nil, nil
	}
	var stored records.Device
	err := dir.view(ctx, func(tx *store.Tx) (err error) {
		stored, err = records.ReadDevice(ctx, tx, dir.org, key.typ, id)
		return err
	})
	if errs.CodeOf(err) == errs.NotFound {
		dir.missing[key] = true
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	d := &device{key: key, principal: stored.Principal(), created: stored.Created, info: stored.Info, speaker: speakerOf(stored)}
	dir.devices[key] = d
	return d, nil
}

// register adds a device to the batch, unless its type has no room or the publisher may not use the name.
func (dir *directory) register(ctx context.Context, key deviceKey, id string, fresh newDevice) (*device, refusal, error) {
	m, from := dir.table.Of(key.typ), fresh.from
	if m.Register == 0 {
		return nil, refusal{kind: kindUnknown}, nil
	}
	lineages, err := dir.s.Devices.Lineages(ctx, dir.org)
	if err != nil {
		return nil, refusal{}, err
	}
	if slices.ContainsFunc(dir.table.Sharing(key.typ), func(typ string) bool { return lineages.Of(typ + ":" + id).KeepsOut() }) {
		return nil, refusal{kind: kindDeleted}, nil
	}
	count, err := dir.deviceCount(ctx, key.typ)
	if err != nil {
		return nil, refusal{}, err
	}
	if count.devices >= m.Register {
		return nil, refusal{kind: kindLimit, limit: m.Register}, nil
	}
	taken, err := dir.confinesAnother(ctx, m, id, from)
	if taken || err != nil {
		return nil, refusal{kind: kindUser}, err
	}
	ambiguous, err := dir.isAmbiguous(ctx, key.typ, id)
	if ambiguous || err != nil {
		return nil, refusal{kind: kindAmbiguousID}, err
	}
	metadata, distrusted, err := dir.inherit(ctx, key.typ, fresh)
	if err != nil {
		return nil, refusal{}, err
	}
	if m.Where != "" && !dir.meets(key, fresh.update.Info, metadata) {
		return nil, refusal{kind: kindNoType}, nil
	}
	count.devices++
	who := auth.Principal{Org: dir.org, Kind: records.KindOf(count.class), ID: key.typ + ":" + id}
	d := &device{key: key, principal: who, created: time.Now()}
	d.speaker = speakerOf(records.Device{Maker: from})
	if id != key.name {
		d.info.Description = safetext.Line(key.name, maxInfo)
	}
	dir.devices[key], dir.changed[d] = d, &change{register: true, maker: from, metadata: metadata}
	if dir.table.Shares(key.typ) {
		dir.located[deviceKey{dir.table.First(key.typ), key.name}] = key.typ
	}
	if distrusted {
		return d, refusal{kind: kindTags}, nil
	}
	return d, refusal{}, nil
}

// isAmbiguous reports whether a new device could be mistaken for another client, including a device of this batch.
func (dir *directory) isAmbiguous(ctx context.Context, typ, id string) (bool, error) {
	name := typ + ":" + id
	for d := range dir.changed {
		if _, other := d.principal.TypeAndID(); other == name || d.principal.ID == id {
			return true, nil
		}
	}
	var checked error
	err := dir.view(ctx, func(tx *store.Tx) error {
		checked = devices.CheckNewID(ctx, tx, records.Device{Org: dir.org, Type: typ, ID: id})
		return checked
	})
	if errs.CodeOf(checked) == errs.Invalid {
		return true, nil
	}
	return false, err
}

// confinesAnother reports whether a new device would confine an MQTT user, or a client of a login service, other than the publisher.
// Otherwise any client could lock a user out by publishing under its name.
func (dir *directory) confinesAnother(ctx context.Context, m *mapping.Mapping, id string, from auth.Principal) (exists bool, err error) {
	if !m.Confine || from.Kind == auth.User && from.ID == id {
		return false, nil
	}
	err = dir.view(ctx, func(tx *store.Tx) error {
		exists, err = records.UserExists(ctx, tx, dir.org, id)
		if err != nil || exists || from.UserName() == id {
			return err
		}
		exists, err = records.IsLoginClient(ctx, tx, dir.org, id)
		return err
	})
	return exists, err
}

func (dir *directory) deviceCount(ctx context.Context, typ string) (*deviceCount, error) {
	known := dir.counts[typ]
	if known != nil && (time.Since(known.at) < recountAfter || len(dir.changed) > 0) {
		return known, nil
	}
	count := &deviceCount{at: time.Now()}
	err := dir.view(ctx, func(tx *store.Tx) error {
		const q = `SELECT COALESCE((SELECT t.class` + records.FromTypes + `WHERE t.org = $1 AND t.id = $2), ''),
			(SELECT COUNT(*)` + records.FromDevices + `AND d.type = $2)`
		return tx.QueryRowContext(ctx, q, dir.org, typ).Scan(&count.class, &count.devices)
	})
	if err != nil {
		return nil, errs.While("count devices", err)
	}
	dir.counts[typ] = count
	return count, nil
}

// describe adds any new information about a device from a message to the batch.
func (dir *directory) describe(d *device, info records.DeviceInfo, state string) {
	if info == (records.DeviceInfo{}) && state == "" {
		return
	}
	merged := mergeInfo(d.info, info, d.key.name)
	if merged == d.info && state == "" {
		return
	}
	c := dir.changed[d]
	if c == nil {
		c = &change{}
		dir.changed[d] = c
	}
	c.described = c.described || merged != d.info
	d.info = merged
	if state != "" {
		c.state = state
	}
}

// mergeInfo returns known, updated with the fields that are set in said. A description is replaced only if
// it is the device's name, since a person may have written any other.
func mergeInfo(known, said records.DeviceInfo, name string) records.DeviceInfo {
	take := func(field *string, text string) {
		if text != "" {
			*field = safetext.Line(text, maxInfo)
		}
	}
	if known.Description == "" || known.Description == name {
		take(&known.Description, said.Description)
	}
	take(&known.SerialNumber, said.SerialNumber)
	take(&known.Manufacturer, said.Manufacturer)
	take(&known.Model, said.Model)
	take(&known.DeviceClass, said.DeviceClass)
	take(&known.FirmwareVersion, said.FirmwareVersion)
	take(&known.HardwareVersion, said.HardwareVersion)
	take(&known.DescriptiveLocation, said.DescriptiveLocation)
	return known
}

// commit writes the batch's changes, and then passes on what it has shown of the devices, which now exist.
func (dir *directory) commit(ctx context.Context) error {
	if err := dir.storeChanges(ctx); err != nil {
		return err
	}
	for some := range slices.Chunk(dir.uses, maxChanges) {
		if err := dir.s.Devices.StoreClients(ctx, dir.org, some); err != nil {
			return err
		}
	}
	dir.uses = nil
	for t := range dir.topics {
		dir.s.Devices.NoteTopic(dir.org, t)
	}
	return dir.storeStrangers(ctx)
}

func (dir *directory) storeChanges(ctx context.Context) error {
	if len(dir.changed) == 0 {
		return nil
	}
	var discovered []records.Device
	updates := false
	for d, c := range dir.changed {
		if c.register {
			typ, id := d.principal.TypeAndID()
			discovered = append(discovered, records.Device{Type: typ, ID: id, Maker: c.maker, Details: records.Details{Info: d.info, Metadata: c.metadata}})
		}
		updates = updates || c.described && !c.register || c.state != "" || c.via
	}
	if len(discovered) > 0 {
		if err := dir.s.Devices.RegisterDiscovered(ctx, dir.org, discovered); err != nil {
			return err
		}
	}
	if updates {
		if err := dir.s.DB.Update(store.ForOrg(ctx, string(dir.org)), func(tx *store.Tx) error { return dir.update(ctx, tx) }); err != nil {
			return err
		}
	}
	clear(dir.changed)
	return nil
}

// update stores descriptions, speakers and decoders' states. A device that was deleted meanwhile gets none.
func (dir *directory) update(ctx context.Context, tx *store.Tx) error {
	const saveState = `INSERT INTO decoder_state (org, type, device, name, content) SELECT d.org, d.type, d.id, $4, $5` + records.FromDevice + `
		ON CONFLICT (org, type, device) DO UPDATE SET name = excluded.name, content = excluded.content`
	for d, c := range dir.changed {
		typ, id := d.principal.TypeAndID()
		if c.state != "" {
			state := sealed.DecoderState.Arg(c.state, dir.org, typ, id)
			if err := sealed.Exec(ctx, tx, saveState, dir.org, typ, id, d.key.name, state); err != nil {
				return errs.While("store a decoder's state", err)
			}
		}
		if c.via {
			if err := records.SetVia(ctx, tx, dir.org, records.DeviceName{Type: typ, ID: id}, d.speaker.who); err != nil {
				return err
			}
		}
		if c.described && !c.register {
			if err := dir.updateInfo(ctx, tx, d); err != nil && errs.CodeOf(err) != errs.NotFound {
				return err
			}
		}
	}
	return nil
}

// updateInfo merges again with the stored description, which a person may have changed since it was read.
func (dir *directory) updateInfo(ctx context.Context, tx *store.Tx, d *device) error {
	typ, id := d.principal.TypeAndID()
	stored, err := records.ReadDevice(ctx, tx, dir.org, typ, id)
	if err != nil {
		return err
	}
	info, err := json.Marshal(mergeInfo(stored.Info, d.info, d.key.name))
	if err != nil {
		return err
	}
	return dir.s.Devices.Describe(ctx, tx, dir.org, typ, id, records.DetailsChange{Info: info})
}

// states returns what the decoders have stored, by type and device name.
func (dir *directory) states(ctx context.Context) (map[string]map[string]string, error) {
	type row struct{ typ, id, name, content string }
	var rows []row
	err := dir.view(ctx, func(tx *store.Tx) (err error) {
		const q = `SELECT type, device, name, content FROM decoder_state WHERE org = $1`
		scan := func(r *row, from store.Scanner) error {
			return from.Scan(&r.typ, &r.id, &r.name, sealed.DecoderState.Into(&r.content, dir.org, &r.typ, &r.id))
		}
		rows, err = sealed.List(ctx, tx, scan, q, dir.org)
		return err
	})
	states := map[string]map[string]string{}
	for _, r := range rows {
		if states[r.typ] == nil {
			states[r.typ] = map[string]string{}
		}
		states[r.typ][r.name] = r.content
	}
	return states, errs.While("read the decoders' states", err)
}
