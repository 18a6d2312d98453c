package mapper

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/payload"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

const (
	// storeViaEvery bounds the writes for a device for which two clients publish in turn.
	storeViaEvery = 10 * time.Second
	// rereadViaEvery bounds the reads for a device whose messages are left out, in case it has got a new token.
	rereadViaEvery = time.Second
)

// A speaker is the client that publishes for a device.
type speaker struct {
	who              auth.Principal
	storedAt, readAt time.Time
}

func speakerOf(d records.Device) speaker {
	if d.Via != (auth.Principal{}) {
		return speaker{who: d.Via}
	}
	if who, hasOne := d.Through(); hasOne {
		return speaker{who: who}
	}
	return speaker{}
}

// isOwn reports whether a client is the device's own credential: its token or certificate, or the MQTT user with its ID.
func (d *device) isOwn(client auth.Principal) bool {
	_, id := d.principal.TypeAndID()
	return client == d.principal || client.Kind == auth.User && client.ID == id
}

// isBarred reports whether a message is about a device that is disabled or locked out, and has passed the broker only
// because its topic does not name the device. Any other was accepted before the device was barred, and still counts.
func (dir *directory) isBarred(d *device, m *engine.Message) bool {
	if !dir.barred.Has(d.principal.ID) {
		return false
	}
	_, id := d.principal.TypeAndID()
	named := auth.MapTopic(dir.table.GrantTemplates(), m.Topic)
	return named.ID != id || len(named.Types) > 1
}

// isImpostor reports whether a client with topic rules publishes for a device that uses its own credential.
// The MQTT user with the device's name is that too, and gateways and API keys have the right to speak for others.
func (dir *directory) isImpostor(ctx context.Context, d *device, from auth.Principal) (bool, error) {
	typ, id := d.principal.TypeAndID()
	byRules := from.Kind == auth.User || from.Kind == auth.External || from.Kind == auth.Device
	if !d.isOwn(d.speaker.who) || !byRules || from == d.principal || from.UserName() == id {
		return false, nil
	}
	if dir.changed[d] != nil || time.Since(d.speaker.readAt) < rereadViaEvery {
		return true, nil
	}
	err := dir.view(ctx, func(tx *store.Tx) error {
		stored, err := records.ReadDevice(ctx, tx, dir.org, typ, id)
		if err != nil || stored.Via == d.principal {
			return err
		}
		_, hasUser, err := records.ReadOwnUser(ctx, tx, stored)
		if _, hasSpoken := stored.OwnUser(); err == nil && (!hasUser || !hasSpoken) {
			d.speaker = speaker{}
		}
		return err
	})
	if errs.CodeOf(err) == errs.NotFound { // it was deleted meanwhile
		return true, nil
	}
	d.speaker.readAt = time.Now()
	return d.isOwn(d.speaker.who), err
}

// noteSpeaker adds to the batch that another client now publishes for a device. Its commands then go there.
// An API key displaces no other client, because it may only be adding a reading.
func (dir *directory) noteSpeaker(d *device, from auth.Principal) {
	was := d.speaker.who
	switch {
	case from == was, from.Kind == auth.Person, from.Kind == auth.System, from.Kind == auth.AnyKind:
		return
	case from == d.principal, d.isOwn(from) && was != d.principal:
	case d.isOwn(was), time.Since(d.speaker.storedAt) < storeViaEvery:
		return
	case from.Kind == auth.Application && was.Kind != auth.AnyKind && was.Kind != auth.Application:
		return
	}
	if dir.changed[d] == nil {
		dir.changed[d] = &change{}
	}
	dir.changed[d].via = true
	d.speaker = speaker{who: from, storedAt: time.Now()}
}

// noteStandardSender notes that a device of a mapped type has used its own credential, although not on the topics of the mapping.
func (dir *directory) noteStandardSender(ctx context.Context, from auth.Principal) error {
	if from.Kind != auth.Device {
		return nil
	}
	typ, id := from.TypeAndID()
	d, _, err := dir.find(ctx, deviceKey{typ, id}, newDevice{}, false)
	if d != nil {
		dir.noteSpeaker(d, from)
	}
	return err
}

// counts reports whether an update is applied to its device, given who has published the message.
func (st *Stream) counts(ctx context.Context, d *device, m *engine.Message, u *payload.Update, replayed bool) (bool, error) {
	if st.directory.isBarred(d, m) {
		return false, nil
	}
	impostor, err := st.directory.isImpostor(ctx, d, m.From)
	if err != nil {
		return false, err
	}
	speaks := !replayed && (len(u.Event.Values) > 0 || u.Presence == payload.Online)
	switch {
	case speaks && impostor:
		why := refusal{kind: kindImpostor}
		st.report(d.key.typ, why.kind, reading.Problem{Text: why.explain(d.key.typ, m.Topic), Lost: 1})
	case speaks:
		st.directory.noteSpeaker(d, m.From)
	}
	return !impostor, nil
}
