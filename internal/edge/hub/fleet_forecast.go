package hub

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A forecaster works out what a draft means for its devices.
type forecaster struct {
	checker
	renderer        renderer
	result          EdgeFleetResult
	invalid, others []EdgeFleetDevice // at most maxNamed each
}

// forecast renders a draft for each device until a deadline, and parses as many results as previewTime allows.
func (s *Service) forecast(ctx context.Context, d draft, force bool, deadline time.Time) (EdgeFleetResult, error) {
	r, err := s.parseTemplate(ctx, d.org, d.text)
	if err != nil {
		return EdgeFleetResult{}, err
	}
	f := forecaster{checker: s.newChecker(), renderer: r}
	var batch devices.Batch
	for !batch.Done && !f.result.Partial {
		batch, err = d.selection().Next(ctx, store.Assuming(s.DB), batch.Cursor, s.batch)
		if err != nil {
			return f.result, err
		}
		members, err := d.readMembers(ctx, s.DB, d.all, batch.Devices)
		if err != nil {
			return f.result, err
		}
		for i := range members {
			m := &members[i]
			m.manual = m.manual && !force
			if err := f.add(ctx, m); err != nil {
				return f.result, err
			}
		}
		f.result.Partial = !batch.Done && time.Now().After(deadline)
	}
	named := slices.Concat(f.invalid, f.others)
	f.result.Devices = named[:min(len(named), maxNamed)]
	if f.result.Matched == 0 && len(r.Missing(exampleDevice)) == 0 {
		_, err = s.renderText(ctx, d.org, r, exampleDevice)
	}
	return f.result, err
}

func (f *forecaster) add(ctx context.Context, m *member) error {
	if !m.matched { // it has just left
		return nil
	}
	result := &f.result
	result.Matched++
	state, reason := m.outside()
	x := EdgeFleetDevice{Device: m.device.String(), State: state, Reason: reason, Online: f.online(m.device)}
	switch state {
	case Manual:
		result.Manual++
	case Overridden:
		result.Overridden++
	case NoAgent, "":
		v, err := f.check(ctx, f.renderer, m)
		if err != nil {
			return err
		}
		x.Reason = v.mistake
		switch {
		case state == NoAgent:
			result.NoAgent++
		case v.mistake != "":
			x.State = Invalid
			result.Invalid++
		case v.digest != m.wantedDigest || m.outcome != Applied:
			result.Changing++
			if !v.parsed {
				result.Unchecked++
			}
		}
	}
	list := &f.others
	if x.State == Invalid {
		list = &f.invalid
	}
	if x.Reason != "" && len(*list) < maxNamed {
		*list = append(*list, x)
	}
	return nil
}

// refusal names the first invalid devices.
func refusal(result EdgeFleetResult) error {
	const named = 5
	var lines []string
	for _, x := range result.Devices[:min(result.Invalid, named)] {
		lines = append(lines, x.Device+": "+safetext.Ellipsis(x.Reason, 400))
	}
	if result.Invalid > named {
		lines = append(lines, fmt.Sprintf("and %d more, which a dry run lists", result.Invalid-named))
	}
	among := strconv.Itoa(result.Matched)
	if result.Partial {
		among = "the first " + among
	}
	return errs.E(errs.Invalid,
		"nothing was changed, because %d of %s devices cannot get it; correct the template, set their variables, or skip invalid devices. %s",
		result.Invalid, among, strings.Join(lines, "; "))
}

// A checker checks the configurations of devices within a request.
type checker struct {
	*Service
	until time.Time
	known verdicts
}

// A finding is a checker's result for one device.
type finding struct {
	digest, mistake string
	parsed          bool
}

func (s *Service) newChecker() checker { return checker{s, time.Now().Add(previewTime), verdicts{}} }

// check always finds missing values, but parses only until its time is up.
func (c checker) check(ctx context.Context, r renderer, m *member) (finding, error) {
	x, err := m.render(r)
	if mistake := errs.Message(err); mistake != "" {
		return finding{mistake: mistake}, nil
	}
	if err != nil {
		return finding{}, err
	}
	if _, known := c.known[x.digest]; !known && time.Now().After(c.until) {
		return finding{digest: x.digest}, nil
	}
	mistake, err := c.judge(ctx, m.org, r, x, c.known)
	return finding{x.digest, safetext.Ellipsis(mistake, 1000), true}, err
}
