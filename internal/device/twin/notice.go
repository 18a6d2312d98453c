package twin

import (
	"encoding/json"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A notice is something that applications are told: JSON on a topic.
type notice struct {
	topic string
	body  any
}

// A device is one whose state is worked out, or a thing that is made of them.
type device struct {
	typ, id  string
	made     int64          // when: another one can have its name later
	instance map[string]any // what expressions see of it
}

func (d device) topic() string {
	if id, ok := ThingID(d.typ); ok {
		return "iot-2/thing/type/" + id + "/id/" + d.id
	}
	return "iot-2/type/" + d.typ + "/id/" + d.id
}

func (d device) about(v *view, rule string) about {
	if id, ok := ThingID(d.typ); ok {
		return about{"thing", id, d.id, v.id, rule}
	}
	return about{"device", d.typ, d.id, v.id, rule}
}

// stateBody is a State as programs for the Watson IoT Platform read it.
type stateBody struct {
	Time    time.Time      `json:"timestamp"`
	Updated time.Time      `json:"updated"`
	State   map[string]any `json:"state"`
}

func bodyOf(s State) stateBody { return stateBody{stamp(s.Event), stamp(s.Changed), s.Values} }

// MarshalJSON implements json.Marshaler.
func (s State) MarshalJSON() ([]byte, error) { return json.Marshal(bodyOf(s)) }

// tell says what the state of d is: on the topic of the interface, and on that of its
// other name if it has one.
func (d device) tell(v *view, s State) []notice {
	all := []notice{{d.topic() + "/intf/" + v.id + "/evt/state", s}}
	if v.alias != "" {
		all = append(all, notice{d.topic() + "/intf/" + v.alias + "/evt/state", s})
	}
	return all
}

// about says which device and interface something is about.
type about struct {
	Type      string `json:"type"` // "device" or "thing"
	TypeID    string `json:"typeId"`
	ID        string `json:"instanceId"`
	Interface string `json:"logicalInterfaceId"`
	Rule      string `json:"ruleId,omitempty"`
}

// failed says that an event did not change the state of d, and why.
func (d device) failed(v *view, event string, why error, now time.Time) notice {
	type body struct {
		Message string `json:"message"`
		about
		Event string    `json:"eventId"`
		Time  time.Time `json:"timestamp"`
	}
	return notice{d.topic() + "/err/data", body{why.Error(), d.about(v, ""), event, stamp(now)}}
}

func (d device) trigger(v *view, r *rule, s State) notice {
	type body struct {
		about
		State State `json:"state"`
	}
	return notice{"iot-2/intf/" + v.id + "/rule/" + r.id + "/evt/trigger", body{d.about(v, r.id), s}}
}

func (d device) ruleFailed(v *view, r *rule, s State, why error) notice {
	type body struct {
		Message string `json:"message"`
		about
		stateBody
	}
	return notice{"iot-2/intf/" + v.id + "/rule/" + r.id + "/err/data", body{why.Error(), d.about(v, r.id), bodyOf(s)}}
}

func self(org auth.OrgID) auth.Principal {
	return auth.Principal{Org: org, Kind: auth.System, ID: "state"}
}
