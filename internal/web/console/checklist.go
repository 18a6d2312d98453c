package console

import (
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/operations/backup"
)

// A checklist has those of the first steps that a person can do. The overview shows it until all are done.
type checklist []setupStep

type setupStep struct {
	Words, Why string
	Address    string // of the page on which it is done
	Done       bool
}

// Finished returns how many steps are done.
func (c checklist) Finished() (n int) {
	for _, step := range c {
		if step.Done {
			n++
		}
	}
	return n
}

// checklist returns nil once there is nothing left to do.
func (s *server) checklist(ctx context.Context, actor iam.Actor, p *overviewPage) (checklist, error) {
	var all checklist
	if p.MayForAll("device:write") {
		step, err := s.deviceStep(ctx, p)
		if err != nil {
			return nil, err
		}
		all = append(all, step)
	}
	if p.Operator { // before the alarm step, because the alarm's address must be confirmed by e-mail
		all = append(all, setupStep{"Set up e-mail", "Send alarms, invitations and password resets.", "/server/mail", s.registry.People.SendsMail()})
	}
	if p.MayForAll("alert:write") {
		reaches, err := s.Alarms.ReachesSomebody(ctx, actor, p.Org.ID)
		if optional(err) != nil {
			return nil, err
		}
		all = append(all, setupStep{"Add an alarm", "Have somebody told when a reading goes wrong.", pageOf("/alarms", p.Org.ID) + "#new-rule", reaches})
	}
	if p.Operator {
		backups, err := s.Backups.Status(ctx, actor)
		if err != nil {
			return nil, err
		}
		backedUp := slices.ContainsFunc(backups.Places, func(place backup.Place) bool { return len(place.Backups) > 0 && !place.OnDataDisk })
		all = append(all, setupStep{"Set up backups", "Keep a copy on another disk, in case this one is lost.", newBackupPath, backedUp})
	}
	if all.Finished() == len(all) {
		return nil, nil
	}
	return all, nil
}

// deviceStep is done once the organisation has a device or an MQTT user. The device that a new server makes counts when it has connected.
func (s *server) deviceStep(ctx context.Context, p *overviewPage) (step setupStep, err error) {
	step = setupStep{Words: "Add a device", Why: "Get what it needs to connect.", Address: pageOf(startPath+"/device", p.Org.ID)}
	step.Done = p.Summary.Counts.Total > 0
	if missing := p.Summary.Missing; p.Summary.Counts.Total == 1 && len(missing) == 1 {
		isExample := registry.IsFirstDevice(missing[0].Name())
		step.Done = !isExample || !missing[0].LastSeen.IsZero()
	}
	if !step.Done && p.Org.Profile != records.ProfileIoT2 {
		step.Address = pageOf("/users/new", p.Org.ID)
		step.Done, err = s.InUse(ctx, p.Org.ID, "MQTT user")
	}
	return step, err
}
