package modbus

import (
	"context"
	"errors"
	"fmt"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

// Discover tries the addresses first to last in all four tables of the source's unit.
// With an error it also returns what it has found until then.
func (b *Bus) Discover(ctx context.Context, s plan.Source, first, last int) (found []plan.Finding, err error) {
	const step = 50
	answers := false
	for _, table := range []plan.Table{plan.Holding, plan.Input, plan.Coil, plan.Discrete} {
		zeros := 0 // in a row, which become one finding
		for at, singly := first, 0; at <= last; {
			q := request{byte(*s.Unit), table, at, min(step, last-at+1)}
			if at < singly {
				q.count = 1
			}
			data, err := b.read(ctx, q, &s)
			// Some devices give the two halves of a 32-bit value only together.
			if refused(err) && q.count == 1 && !table.Bits() && at < last {
				q.count = 2
				if data, err = b.read(ctx, q, &s); err != nil {
					q.count = 1
				}
			}
			answers = answers || err == nil || refused(err)
			switch {
			case errors.Is(err, exception(1)), errors.Is(err, errSilent) && answers:
				at = last + 1
			case refused(err) && q.count > 1:
				singly = at + q.count
			case refused(err):
				at, zeros = at+1, 0
			case err != nil:
				return found, err
			}
			for ; err == nil && at < q.first+q.count; at++ {
				v := decode(&plan.Point{Table: table, Register: at}, data, q.first).Value
				f := plan.Finding{Name: fmt.Sprint(table, "_", at), Keys: fmt.Sprint(table, ": ", at), Value: v, Idle: v == uint64(0) || v == false}
				zeros++
				if !f.Idle {
					zeros = 0
				}
				if zeros > 1 {
					found[len(found)-1].Keys = fmt.Sprintf("%v: %d, count: %d", table, at-zeros+1, zeros)
				} else {
					found = append(found, f)
				}
			}
		}
	}
	return found, nil
}

// Unreachable reports whether err is about the bus, so that trying other units is no use.
func Unreachable(err error) bool { return errors.Is(err, errConnect) }
