package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

const typePath = "/devices/types/one"

// A typePage is the first tab of a device type. It lists the channels, among them the computed ones.
type typePage struct {
	frame
	said
	Type               records.DeviceType
	Channels, Computed []displayRow
}

func (s *server) showType(w http.ResponseWriter, r *http.Request, actor iam.Actor, p typePage) (err error) {
	if p.frame, err = s.ofOrg(r, actor); err != nil {
		return err
	}
	if p.Type, err = s.registry.Devices.DeviceType(r.Context(), actor, p.Org.ID, r.FormValue("type")); err != nil {
		return err
	}
	rows, err := s.displayRows(r, actor, p.frame, p.Type.ID)
	if optional(err) != nil {
		return err
	}
	for _, row := range rows {
		if row.Formula != "" {
			p.Computed = append(p.Computed, row)
		} else if len(p.Channels) < channelRows {
			p.Channels = append(p.Channels, row)
		}
	}
	return s.render(w, r, p.status(), "one_type.html", p)
}

// A typeHead begins each tab of a device type: part "type head".
type typeHead struct {
	frame
	Type string
	Tabs []tab
}

// TypeHead returns the head of the current page, which is about a device type.
func (f frame) TypeHead(typ string) typeHead {
	head := typeHead{frame: f, Type: typ}
	add := func(words, path string, offered bool) {
		if offered {
			head.Tabs = append(head.Tabs, tab{words, pageOf(path, f.Org.ID, "type", typ), path == f.Here})
		}
	}
	add("Overview", typePath, true)
	add("Labels and units", typeChannelsPath, true)
	add("Topics", "/devices/types/topics", f.Org.Profile != records.ProfileIoT2)
	add("Decoder", decoderPath, true)
	add("Schema", schemaPath, true)
	add("Commands", typeCommandsPath, true)
	add("Default state", defaultsPath, f.MayForAll("command:receive") && f.MayForAll("event:receive"))
	return head
}
