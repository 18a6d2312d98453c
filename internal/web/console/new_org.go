package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// A newOrgPage lets an administrator create an organisation.
type newOrgPage struct {
	frame
	said
	Form []input
}

func (s *server) newOrg(w http.ResponseWriter, r *http.Request, actor iam.Actor, what said) (err error) {
	p := newOrgPage{said: what}
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	if !actor.Admin {
		return errs.E(errs.Denied, "Only a server administrator can create organisations.")
	}
	count, key := partitionInputs()
	p.Form = refill(r, input{Name: "name", Label: "Name", Max: 100}, count, key)
	return s.render(w, r, p.status(), "new_org.html", p)
}

func (s *server) createOrg(w http.ResponseWriter, r *http.Request, actor iam.Actor) error {
	org := records.Org{Name: posted(r, "name")}
	if org.Name == "" {
		return s.newOrg(w, r, actor, said{Wrong: "the name must have 1 to 100 characters"})
	}
	partitions, err := postedPartitions(r)
	if err != nil {
		return showRefusal(w, r, actor, err, s.newOrg, said{})
	}
	org.Partitions, org.PartitionBy = partitions, posted(r, "partition_by")
	if org.PartitionBy != "" {
		org.TopicSettings = records.TopicSettings{Watson: true, OwnTopics: true}
	}
	org, err = s.Partitioning.CreateOrg(r.Context(), actor, org)
	if err != nil {
		return showRefusal(w, r, actor, err, s.newOrg, said{})
	}
	return leadTo(w, r, "/", org.ID, "")
}
