package api

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/enrolment"
)

func (s *server) batchRoutes(r router) {
	get(r, "/orgs/{org}/enrolments", "list-batches", "List batch enrolment tokens, newest first",
		byOrg(s.registry.Enrolment.Batches, listOf(batch)))
	create(r, "/orgs/{org}/enrolments", "create-batch", "Create a batch token that registers and enrols devices", s.createBatch)
	get(r, "/orgs/{org}/enrolments/{id}/devices", "list-batch-devices", "List the devices that enrolled with a batch token", s.listBatchDevices)
	remove(r, "/orgs/{org}/enrolments/{id}", "end-batch", "Revoke a batch token; enrolled devices stay",
		doByID[InOrgItem](s.registry.Enrolment.EndBatch))
}

// NewBatch is what a token for many devices is made of.
type NewBatch struct {
	Description string   `json:"description,omitempty" maxLength:"200"`
	Types       []string `json:"types" minItems:"1" maxItems:"20" doc:"The device types that may enrol."`
	Names       string   `json:"names,omitempty" maxLength:"128" doc:"What ids must look like: * stands for any characters, ? for one. Absent: anything."`
	Devices     int      `json:"devices" minimum:"1" maximum:"100000" doc:"How many may enrol."`
	TTL         int      `json:"ttl_seconds,omitempty" minimum:"60" maximum:"31622400" default:"604800" doc:"Seconds from now."`
}

// Batch is a token with which many devices enrol.
type Batch struct {
	ID          string     `json:"id"`
	Description string     `json:"description,omitempty"`
	Types       []string   `json:"types"`
	Names       string     `json:"names,omitempty"`
	Devices     int        `json:"devices" doc:"How many may enrol."`
	Enrolled    int        `json:"enrolled" doc:"How many have."`
	Maker       string     `json:"maker" doc:"Its creator, as kind:org:id. It stops working if they lose that permission."`
	Created     time.Time  `json:"created"`
	Expires     time.Time  `json:"expires"`
	Ended       *time.Time `json:"ended,omitempty" doc:"When it was revoked."`
	Token       string     `json:"token,omitempty" doc:"Only in the answer to its creation; the server keeps a hash only."`
}

func batch(b enrolment.Batch) Batch {
	return Batch{ID: b.ID, Description: b.Description, Types: b.Types, Names: b.Names, Devices: b.Most, Enrolled: b.Used,
		Maker: b.Maker.String(), Created: utc(b.Created), Expires: utc(b.Expires), Ended: optional(b.Ended)}
}

func (s *server) createBatch(ctx context.Context, actor iam.Actor, in *inOrgBody[NewBatch]) (*body[Batch], error) {
	n := in.Body
	b, token, err := s.registry.Enrolment.CreateBatch(ctx, actor, enrolment.Batch{Org: in.org(), Description: n.Description, Types: n.Types,
		Names: n.Names, Most: n.Devices}, time.Duration(n.TTL)*time.Second)
	if err != nil {
		return nil, err
	}
	made := batch(b)
	made.Token = token.Reveal()
	return &body[Batch]{Body: made}, nil
}

// BatchDevice is a device that enrolled with a token for many.
type BatchDevice struct {
	Type    string    `json:"type"`
	ID      string    `json:"id"`
	Time    time.Time `json:"time"`
	Address string    `json:"address,omitempty"`
}

func (s *server) listBatchDevices(ctx context.Context, actor iam.Actor, in *struct {
	InOrgItem
	InPage
}) (*body[list[BatchDevice]], error) {
	all, next, err := s.registry.Enrolment.BatchUses(ctx, actor, in.org(), in.ID, in.page())
	return replyPage(all, next, err, func(u enrolment.BatchUse) BatchDevice {
		return BatchDevice{Type: u.Device.Type, ID: u.Device.ID, Time: utc(u.At), Address: u.Address}
	})
}
