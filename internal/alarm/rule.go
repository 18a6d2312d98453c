package alarm

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/alert"
	"github.com/keepmq/keepmq/internal/clip"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/reading"
)

const maxWait = 366 * 24 * time.Hour

// A Rule is a condition on a channel. It has one of: Above, Below, both (outside a
// range), Rate, or Silent. Its JSON form is stored.
type Rule struct {
	Name       string         `json:"name"`
	Channel    string         `json:"channel"`
	Source     string         `json:"source,omitempty"` // "": every source that has the channel
	Above      *float64       `json:"above,omitempty"`
	Below      *float64       `json:"below,omitempty"`
	Rate       *float64       `json:"rate,omitempty"`   // change per minute, up or down
	Silent     time.Duration  `json:"silent,omitempty"` // without a reading
	For        time.Duration  `json:"for,omitempty"`    // the condition must hold this long
	Hysteresis float64        `json:"hysteresis,omitempty"`
	Severity   alert.Severity `json:"severity"`
	Created    time.Time      `json:"created"`
}

func (r Rule) check() error {
	kinds := 0
	for _, given := range []bool{r.Above != nil || r.Below != nil, r.Rate != nil, r.Silent != 0} {
		if given {
			kinds++
		}
	}
	for _, v := range []*float64{r.Above, r.Below, r.Rate, &r.Hysteresis} {
		if v == nil {
			continue
		}
		if err := (reading.Value{Channel: r.Channel, Number: *v}).Check(); err != nil {
			return errs.E(errs.Invalid, "channel and limits: %v", err)
		}
	}
	var problem string
	switch {
	case strings.Trim(r.Name, ". ") == "" || !clip.IsLine(r.Name, 80):
		problem = "the name must have 1 to 80 characters, without control characters"
	case kinds != 1:
		problem = "give one condition: above, below, both for a range, rate, or silent"
	case r.Above != nil && r.Below != nil && *r.Below+r.Hysteresis > *r.Above-r.Hysteresis:
		problem = "below must be less than above, by at least twice the hysteresis"
	case r.Hysteresis < 0 || r.Rate != nil && *r.Rate <= r.Hysteresis:
		problem = "the hysteresis must not be negative, and a rate must be greater than it"
	case r.For < 0 || r.For > maxWait || r.Silent != 0 && (r.Silent < time.Second || r.Silent > maxWait):
		problem = "the delay must be between 0 and 366 days, and silent between 1 second and 366 days"
	case r.Silent != 0 && (r.For != 0 || r.Hysteresis != 0):
		problem = "silent takes neither a delay nor a hysteresis"
	case r.Severity != alert.Low && r.Severity != alert.Medium && r.Severity != alert.High:
		problem = "the severity must be low, medium or high"
	default:
		return nil
	}
	return errs.E(errs.Invalid, "%s", problem)
}

func number(v float64) string { return strconv.FormatFloat(v, 'g', 12, 64) }

func short(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}

// Condition describes the rule, as in "celsius above 30 for 10s".
func (r Rule) Condition() string {
	var s string
	switch {
	case r.Silent != 0:
		s = "silent for " + short(r.Silent)
	case r.Rate != nil:
		s = "changes by more than " + number(*r.Rate) + " a minute"
	case r.Above != nil && r.Below != nil:
		s = fmt.Sprintf("outside %s to %s", number(*r.Below), number(*r.Above))
	case r.Above != nil:
		s = "above " + number(*r.Above)
	default:
		s = "below " + number(*r.Below)
	}
	if r.For > 0 {
		s += " for " + short(r.For)
	}
	return r.Channel + " " + s
}

// violated reports whether v, a value or a rate, is beyond the limits moved inward by margin.
func (r Rule) violated(v, margin float64) bool {
	return r.Above != nil && v > *r.Above-margin || r.Below != nil && v < *r.Below+margin || r.Rate != nil && math.Abs(v) > *r.Rate-margin
}
