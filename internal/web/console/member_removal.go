package console

import (
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/warning"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/leavers"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A removalPage asks what becomes of each belonging of a member who is to be removed.
type removalPage struct {
	frame
	said
	leavers.List
	Me     bool // the member is the person who views the page
	Inputs []input
	Ending []access.Belonging // those for which there is no choice
}

// The form's values for a hand-over with a new token, and with the old one. Each field's name is itemField and a Belonging.Item.
const (
	withNewToken = "renew"
	withOldToken = "keep"
	itemField    = "item "
)

func (s *server) showRemoval(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := removalPage{said: what, Me: actor.Principal.ID == r.PathValue("person")}
	p.frame, err = s.frame(r, actor)
	if err != nil {
		return err
	}
	if !p.Me && !p.May("member:write") {
		return errs.E(errs.Denied, "Your role does not allow you to remove members.")
	}
	p.List, err = s.registry.Leavers.Belongings(r.Context(), actor, p.Org.ID, r.PathValue("person"))
	if err != nil {
		return err
	}
	for _, b := range p.Items {
		switch {
		case p.Me && b.Seen:
		case p.Me || b.Ends != "":
			p.Ending = append(p.Ending, b)
		default:
			name := itemField + b.Item()
			p.Inputs = append(p.Inputs, input{Name: name, Label: b.String(), Value: r.PostFormValue(name), Hint: b.Note, Choices: removalChoices(b)})
		}
	}
	if p.Hidden > 0 && !p.Me {
		p.Inputs = append(p.Inputs, input{Name: "hidden", Label: "If they know tokens that you may not see", Value: r.PostFormValue("hidden"),
			Choices: []choice{{"refuse", "Do not remove them"}, {withOldToken, "Let those tokens go on working"}}})
	}
	return s.render(w, r, p.status(), "member_removal.html", p)
}

// removalChoices begin with the one that is preselected.
func removalChoices(b access.Belonging) []choice {
	end := choice{leavers.End, "Delete it"}
	keep, renew := choice{withOldToken, "Keep its token"}, choice{withNewToken, "Give it a new token"}
	switch {
	case b.Unsure:
		return []choice{keep, renew}
	case b.InDevices:
		return []choice{{leavers.HandOver, "Choose…"}, {leavers.End, "End them, and shut the devices out"}, {withOldToken, "Keep them"}}
	case b.Sends:
		return []choice{{leavers.HandOver, "Choose…"}, {leavers.End, "Disable it"}, {withOldToken, "Keep sending to that address"}}
	case b.Seen:
		return []choice{renew, keep}
	case b.Secret && b.Handler.Renew == nil:
		return []choice{end, {withOldToken, "Keep it, with its token"}}
	case b.Secret && b.IsKey():
		return []choice{{withNewToken, "Take it over, with a new token"}, {withOldToken, "Take it over, and keep its token"}, end}
	case b.Secret:
		return []choice{{withNewToken, "Take it over, with a new address"}, {withOldToken, "Take it over, and keep its address"}, end}
	}
	return []choice{{leavers.HandOver, "Take it over"}, end}
}

// A removedPage says what has become of the belongings of a member, and shows their new tokens once.
type removedPage struct {
	frame
	Lines []string
	New   []shown
}

func (s *server) removeLeaver(w http.ResponseWriter, r *http.Request, actor iam.Actor, org records.Org) error {
	person := r.PathValue("person")
	choices := leavers.Choices{Default: leavers.Choice{Action: r.PostFormValue("default")}, Items: map[string]leavers.Choice{}}
	choices.Default.KeepToken = r.PostFormValue("hidden") == withOldToken
	for field := range r.PostForm {
		item, isItem := strings.CutPrefix(field, itemField)
		switch action := r.PostFormValue(field); {
		case !isItem:
		case action == withNewToken:
			choices.Items[item] = leavers.Choice{Action: leavers.HandOver, NewToken: true}
		case action == withOldToken:
			choices.Items[item] = leavers.Choice{Action: leavers.HandOver, KeepToken: true}
		default:
			choices.Items[item] = leavers.Choice{Action: action}
		}
	}
	r = collectWarnings(r)
	result, err := s.registry.Leavers.Remove(r.Context(), actor, org.ID, person, choices)
	switch {
	case err != nil:
		return showRefusal(w, r, actor, err, s.showRemoval, said{})
	case actor.Principal.ID == person: // a person who leaves can no longer see the organisation
		return redirect(w, r, "/")
	case len(result.Items) == 0:
		return s.warnAndLeadTo(w, r, actor, "/members", org.ID, "removed")
	}
	var p removedPage
	for _, o := range result.Items {
		line := o.String() + " is " + strings.ReplaceAll(o.Result, "_", " ")
		if o.Result == leavers.Kept && o.Renewed {
			line = "The token of " + o.String() + " is replaced"
		}
		if o.Advice != "" {
			line += ": " + o.Advice
		}
		p.Lines = append(p.Lines, line)
		if o.Renewed {
			p.New = append(p.New, shown{"New for " + o.String() + ": it is shown only once", o.Token.Reveal()})
		}
	}
	p.Lines = append(p.Lines, warning.From(r.Context()).Texts()...)
	p.frame, err = s.frame(r, actor)
	if err != nil {
		return err
	}
	return s.render(w, r, http.StatusOK, "member_removed.html", p)
}
