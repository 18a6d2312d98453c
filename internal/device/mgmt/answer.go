package mgmt

import (
	"bytes"
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Root begins the topics on which devices speak to device management.
const Root = "iotdevice-1/"

// back begins those on which they are spoken to.
const back = "iotdm-1/"

// The codes of answers to devices.
const (
	codeOK       = 200
	codeInvalid  = 400
	codeDenied   = 403
	codeNotFound = 404
	codeConflict = 409
	codeFailed   = 500
)

// A said is what a device says. What is missing in it was not said.
type said struct {
	D struct {
		// manage
		Lifetime   float64         `json:"lifetime"`
		Supports   map[string]any  `json:"supports"`
		DeviceInfo json.RawMessage `json:"deviceInfo"`
		Metadata   json.RawMessage `json:"metadata"`
		// device/update/location
		Longitude *float64 `json:"longitude"`
		Latitude  *float64 `json:"latitude"`
		Elevation *float64 `json:"elevation"`
		Accuracy  *float64 `json:"accuracy"`
		Measured  string   `json:"measuredDateTime"`
		// add/diag
		ErrorCode *int64 `json:"errorCode"`
		Message   string `json:"message"`
		Severity  int    `json:"severity"`
		Data      string `json:"data"`
		Timestamp string `json:"timestamp"`
		// notify, response
		Fields []struct {
			Field string          `json:"field"`
			Value json.RawMessage `json:"value"`
		} `json:"fields"`
	} `json:"d"`
	ReqID   json.RawMessage `json:"reqId"`
	Code    int             `json:"rc"`
	Message string          `json:"message"`

	by iam.Actor // who said it: the device, or its gateway
}

// unquotedID matches the answers in which the C SDK leaves out the quotation marks of our reqId.
var unquotedID = regexp.MustCompile(`^(\{"rc":\d+,"reqId":)([0-9a-f-]{36})\}$`)

// decode reads what a device says. Of what is no JSON object of this form it returns
// the id, if there is one, so that the device can be told.
func decode(payload []byte) (said, error) {
	var x said
	if unquotedID.Match(payload) {
		payload = unquotedID.ReplaceAll(payload, []byte(`$1"$2"}`))
	}
	err := json.Unmarshal(payload, &x)
	if err != nil {
		var only struct {
			ReqID json.RawMessage `json:"reqId"`
		}
		if json.Unmarshal(payload, &only) == nil {
			x = said{ReqID: only.ReqID}
		}
		err = errs.Wrap(errs.Invalid, err, "the message has the wrong format for this topic")
	}
	if len(x.ReqID) > 256 || !bytes.HasPrefix(x.ReqID, []byte(`"`)) || len(x.ReqID) == len(`""`) {
		x.ReqID = nil // nobody can be answered by that
	}
	return x, err
}

// firmware returns what x says of the device's firmware.
func (x said) firmware() (f Firmware, err error) {
	for _, y := range x.D.Fields {
		if y.Field != firmwareField || len(y.Value) == 0 {
			continue
		}
		var part struct {
			Firmware
			Updated json.RawMessage `json:"updatedDateTime"` // devices echo an empty text; the server keeps its own time
		}
		if err := json.Unmarshal(y.Value, &part); err != nil {
			return f, errs.Wrap(errs.Invalid, err, "the value of "+firmwareField+" is not one")
		}
		f.merge(part.Firmware, time.Time{})
	}
	return f, nil
}

// Check implements broker.Guard. Whoever may speak for a device may say anything: what
// makes no sense is answered, not refused.
func (s *Service) Check(context.Context, *engine.Message) error { return nil }

// Admit implements broker.Guard: it takes in what a device says, before that is
// acknowledged, and answers it. The message itself goes on to nobody, because nobody
// may receive on its topic.
func (s *Service) Admit(ctx context.Context, m *engine.Message) (handed func(), err error) {
	d, about, ok := parse(m)
	if !ok {
		return nil, errs.E(errs.Denied, "this is not a topic of device management")
	}
	x, err := decode(m.Payload)
	if err == nil {
		x.by = iam.Actor{Principal: m.From}
		err = s.inTurn(ctx, d.Org, func() error { return s.hear(store.ForOrg(ctx, string(d.Org)), d, about, x) })
	}
	code := codeOf(err)
	if code == codeFailed {
		return nil, outage.Wrap(err) // not kept: the device must not take it for that
	}
	if err != nil {
		s.log.Debug("device management: not understood", "org", d.Org, "device", d.target(), "topic", about, "err", err)
	}
	switch {
	case about == "response", about == "notify":
	case x.ReqID != nil:
		s.reply(ctx, d, m.QoS, code, x.ReqID)
	case err != nil && s.Dropped != nil: // an answer to what has no id ends the programs of some devices
		s.Dropped(refusal.Drop{Org: string(m.Org), Principal: m.From.String(), Topic: m.Topic.String(), Reason: errs.Message(err),
			Remedy: "Correct the device's program. It must send a valid manage request first, and gets an answer to each message with a reqId."})
	}
	return func() {}, nil
}

// parse returns which device a message is from, and what about.
func parse(m *engine.Message) (d Name, about string, ok bool) {
	rest, ok := strings.CutPrefix(m.Topic.String(), Root)
	l := strings.SplitN(rest, "/", 5)
	if !ok || len(l) != 5 || l[0] != "type" || l[2] != "id" {
		return d, "", false
	}
	return Name{m.Org, l[1], l[3]}, l[4], true
}

func codeOf(err error) int {
	if err == nil {
		return codeOK
	}
	switch errs.CodeOf(err) {
	case errs.Invalid:
		return codeInvalid
	case errs.Denied:
		return codeDenied
	case errs.NotFound:
		return codeNotFound
	case errs.Conflict:
		return codeConflict
	}
	return codeFailed
}

// reply answers a device, with the id that it gave. Whether it hears that is its own
// affair: what it said is kept.
func (s *Service) reply(ctx context.Context, d Name, qos byte, code int, id json.RawMessage) {
	body, err := json.Marshal(struct {
		Code  int             `json:"rc"`
		ReqID json.RawMessage `json:"reqId"`
	}{code, id})
	if err == nil {
		err = s.send(ctx, d, "response", body, qos, time.Time{}, func(err error) {
			if err != nil {
				s.log.Info("device management: an answer was not delivered", "org", d.Org, "device", d.target(), "err", err)
			}
		})
	}
	if err != nil {
		s.log.Error("device management: cannot answer", "org", d.Org, "device", d.target(), "err", err)
	}
}

// send publishes to a device.
func (s *Service) send(ctx context.Context, d Name, about string, body []byte, qos byte, expires time.Time, done func(error)) error {
	n, err := topic.ParseName(back + d.part() + about)
	if err != nil {
		return err
	}
	s.Engine.Publish(ctx, &engine.Message{Org: d.Org, Topic: n, Payload: body, QoS: qos, Expires: expires,
		From: auth.Principal{Org: d.Org, Kind: auth.System, ID: "management"}}, done)
	return nil
}

// hear takes in what a device says.
func (s *Service) hear(ctx context.Context, d Name, about string, x said) error {
	if about == "mgmt/manage" {
		return s.manage(ctx, d, x)
	}
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		m, err := s.readManaged(ctx, tx, d)
		if errs.CodeOf(err) == errs.NotFound && err != nil {
			return errs.Wrap(errs.Denied, err, "the device is not managed")
		}
		if err != nil {
			return err
		}
		switch about {
		case "mgmt/unmanage":
			if err := s.countChange(d, s.now()); err != nil {
				return err
			}
			return s.unmanage(ctx, tx, x.by, d, "device.unmanage")
		case "device/update/location":
			return s.locate(ctx, tx, d, x)
		case "add/diag/errorCodes":
			if x.D.ErrorCode == nil {
				return errs.E(errs.Invalid, "errorCode is missing")
			}
			_, err = s.writeErrorCode(ctx, tx, d, ErrorCode{Code: *x.D.ErrorCode})
			return err
		case "clear/diag/errorCodes":
			return clearErrorCodes(ctx, tx, d)
		case "add/diag/log":
			return s.note(ctx, tx, d, x)
		case "clear/diag/log":
			return clearLog(ctx, tx, d)
		case "notify", "response":
			return s.progress(ctx, tx, d, m, about == "response", x)
		}
		return errs.E(errs.Invalid, "this is not a device management topic")
	})
}

// leastLifetime is how long a device is managed at least before it must say so again.
const leastLifetime = time.Hour

// manage takes in that a device is managed. Those that say nothing new cost no write:
// a whole fleet may come back at once.
func (s *Service) manage(ctx context.Context, d Name, x said) error {
	life := time.Duration(min(max(x.D.Lifetime, -1), 1e9)) * time.Second
	if life != 0 && life < leastLifetime {
		return errs.E(errs.Invalid, "lifetime must be 0, or at least %v", leastLifetime)
	}
	supports, err := supportsOf(x.D.Supports)
	if err != nil {
		return err
	}
	about := records.DetailsChange{Info: given(x.D.DeviceInfo), Metadata: given(x.D.Metadata)}
	old := false
	err = s.DB.View(ctx, func(tx *store.Tx) error {
		m, err := s.readManaged(ctx, tx, d)
		if errs.CodeOf(err) == errs.NotFound {
			return nil
		}
		if err != nil {
			return err
		}
		asks, err := readAsks(ctx, tx, d)
		old = err == nil && len(asks) == 0 && slices.Equal(m.Supports, supports) && m.lives(life, s.now())
		old = old && m.knowsVersion(namedVersion(about))
		old = old && m.pending.changed == 0 && m.needsID == isFromC(x.D.Supports)
		if old && (about.Info != nil || about.Metadata != nil) { // most say it each time
			old, err = s.Devices.Described(ctx, tx, d.Org, d.Type, d.ID, about)
		}
		return err
	})
	if err != nil || old {
		return err
	}
	return s.DB.Update(ctx, func(tx *store.Tx) error { return s.managed(ctx, tx, x, d, supports, life, about) })
}

// given returns what of v is there.
func given(v json.RawMessage) json.RawMessage {
	if s := string(v); s == "" || s == "null" || s == "{}" {
		return nil
	}
	return v
}

// lives reports whether m need not be written for a device that is managed for life
// more from now on. A quarter is added to each life, so that this is mostly so.
func (m Managed) lives(life time.Duration, now time.Time) bool {
	if now.Sub(m.Active) > time.Hour {
		return false
	}
	if life == 0 || m.Dormant.IsZero() {
		return life == 0 && m.Dormant.IsZero()
	}
	left := m.Dormant.Sub(now)
	return left >= life && left <= life+life/4
}

func (s *Service) managed(ctx context.Context, tx *store.Tx, request said, d Name, supports []string, life time.Duration, about records.DetailsChange) error {
	by := request.by
	m, err := s.readManaged(ctx, tx, d)
	fresh := err != nil && errs.CodeOf(err) == errs.NotFound
	if err != nil && !fresh {
		return err
	}
	version, hadNamed := namedVersion(about), m.named != ""
	hasOther, err := s.noteFirmware(ctx, tx, d, &m, version)
	if err != nil {
		return err
	}
	listens := request.ReqID != nil // a device that wants no answer would not hear the update either
	if listens && m.pending.isStale(about.Metadata) {
		about.Metadata = nil
	}
	if err := s.Devices.Describe(ctx, tx, d.Org, d.Type, d.ID, about); err != nil {
		return err
	}
	changed := fresh || !slices.Equal(m.Supports, supports)
	now := s.now()
	if changed {
		if err := s.countChange(d, now); err != nil {
			return err
		}
	}
	m.Supports, m.Active, m.Dormant = supports, now, time.Time{}
	if life != 0 {
		m.Dormant = now.Add(life + life/4)
	}
	m.needsID = isFromC(request.D.Supports)
	if err := writeManaged(ctx, tx, d, m); err != nil {
		return err
	}
	if m.pending.changed != 0 {
		if err := s.scheduleUpdate(ctx, tx, d, pendingUpdates{}, m.pending.changed, now.Add(subscribeTime)); err != nil {
			return err
		}
	}
	asks, err := readAsks(ctx, tx, d)
	if err != nil {
		return err
	}
	for _, x := range asks {
		before := x
		wanted := value(x.parameters, "version")
		if wanted == "" {
			wanted = m.Firmware.Version
		}
		hasWanted := wanted != "" && strings.TrimLeft(version, "vV") == strings.TrimLeft(wanted, "vV")
		x.managed(hasWanted || wanted == "" && hadNamed && hasOther)
		if err := s.advance(ctx, tx, by, d, before, x); err != nil {
			return err
		}
	}
	if !changed {
		return nil
	}
	return by.Record(ctx, tx, d.Org, "device.manage", d.target(), map[string]any{"supports": strings.Join(supports, " ")})
}

// unmanage forgets what is known of a device as a managed one, and ends what it was
// asked to do.
func (s *Service) unmanage(ctx context.Context, tx *store.Tx, by iam.Actor, d Name, action string) error {
	res, err := tx.ExecContext(ctx, `DELETE FROM managed_device WHERE org = $1 AND type = $2 AND device = $3`, d.Org, d.Type, d.ID)
	if err := store.Found(res, err, notManaged(d)); err != nil {
		return err
	}
	const q = `UPDATE management_target SET status = $4, message = 'the device is not managed any more', send_at = 0, asked = '', updated_at = $5
		WHERE org = $1 AND type = $2 AND device = $3 AND status = 1`
	if _, err := tx.ExecContext(ctx, q, d.Org, d.Type, d.ID, int(Failed), s.Now().UnixMicro()); err != nil {
		return errs.While("end requests of device", err)
	}
	return by.Record(ctx, tx, d.Org, action, d.target(), nil)
}

func (s *Service) locate(ctx context.Context, tx *store.Tx, d Name, x said) error {
	if x.D.Longitude == nil || x.D.Latitude == nil {
		return errs.E(errs.Invalid, "longitude and latitude are needed")
	}
	l := Location{Place: Place{*x.D.Longitude, *x.D.Latitude, x.D.Elevation, x.D.Accuracy}, Updated: s.now()}
	if err := l.Check(); err != nil {
		return err
	}
	l.Measured = timeOf(x.D.Measured, l.Updated)
	return writeLocation(ctx, tx, d, l)
}

// timeOf reads a time that a device has said; one that makes no sense is now.
func timeOf(s string, now time.Time) time.Time {
	t, err := time.Parse(time.RFC3339, s)
	if err != nil || t.Year() < 1970 || t.After(now.Add(24*time.Hour)) {
		return now
	}
	return t.UTC().Truncate(time.Microsecond)
}

func (s *Service) note(ctx context.Context, tx *store.Tx, d Name, x said) error {
	e := LogEntry{Message: x.D.Message, Severity: x.D.Severity, Logged: timeOf(x.D.Timestamp, s.now())}
	e.SetData(x.D.Data)
	if err := e.check(); err != nil {
		return err
	}
	_, err := s.writeLog(ctx, tx, d, e)
	return err
}

// progress takes in how a device gets on with what it was asked.
func (s *Service) progress(ctx context.Context, tx *store.Tx, d Name, m Managed, answer bool, x said) error {
	f, err := x.firmware()
	if err != nil {
		return err
	}
	asks, err := readAsks(ctx, tx, d)
	if err != nil {
		return err
	}
	heard := !answer
	for _, a := range asks {
		before := a
		switch {
		case !answer:
			a.notified(f)
		case string(x.ReqID) != `"`+a.id+`"`:
			continue
		default:
			heard = true
			a.answered(x.Code, x.Message, f)
			if before.stage == describing && a.stage == observing { // it has taken over the firmware, which not all SDKs echo
				f = firmwareFor(a.kind, a.parameters, m.Firmware).stored()
			}
		}
		if err := s.advance(ctx, tx, x.by, d, before, a); err != nil {
			return err
		}
	}
	if !heard || f == (Firmware{Updated: f.Updated}) {
		return nil
	}
	m.Active = s.now()
	m.Firmware.merge(f, m.Active)
	return writeManaged(ctx, tx, d, m)
}
