package console

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/device/command"
	"github.com/keepmq/keepmq/internal/iam"
)

const typeCommandsPath = "/devices/types/commands"

// A typeCommandsPage edits the commands that a device type declares.
type typeCommandsPage struct {
	frame
	said
	Type   string
	Stored command.Declaration
	Form   input
}

func (s *server) typeCommands(w http.ResponseWriter, r *http.Request, actor iam.Actor, p typeCommandsPage) error {
	return s.render(w, r, p.status(), "type_commands.html", p)
}

func (s *server) typeCommandsPage(r *http.Request, actor iam.Actor) (p typeCommandsPage, err error) {
	p.said, p.Type = newSaid(r), r.FormValue("type")
	p.frame, err = s.frame(r, actor)
	if err != nil {
		return p, err
	}
	p.Stored, err = s.Commands.Declaration(r.Context(), actor, p.Org.ID, p.Type)
	p.Form = input{Name: "declaration", Label: "Declaration", Type: "area", Rows: 16, Max: command.MaxDeclaration, Value: p.Stored.Text,
		Example: `{"commands": [{"name": "reboot"}, {"name": "stop", "schema": {"properties": {"ramp": {"type": "integer"}}}}]}`}
	return p, err
}

// changeTypeCommands saves or removes a declaration.
func (s *server) changeTypeCommands(w http.ResponseWriter, r *http.Request, actor iam.Actor, p typeCommandsPage) (err error) {
	r = collectWarnings(r)
	done := "saved"
	if posted(r, "do") == "remove" {
		done = "deleted"
		err = s.Commands.Undeclare(r.Context(), actor, p.Org.ID, p.Type)
	} else {
		p.Form.Value = strings.ReplaceAll(r.PostFormValue("declaration"), "\r\n", "\n")
		_, err = s.Commands.Declare(r.Context(), actor, p.Org.ID, p.Type, p.Form.Value)
	}
	if err == nil {
		return s.warnAndLeadTo(w, r, actor, typeCommandsPath, p.Org.ID, done, "type", p.Type)
	}
	if err := p.refused(err); err != nil {
		return err
	}
	return s.render(w, r, p.status(), "type_commands.html", p)
}
