package simulate

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/keepmq/keepmq/internal/base/sleep"
	mqttclient "github.com/keepmq/keepmq/internal/mqtt/client"
)

// A meterGateway publishes for metersPerGateway meters. It belongs to one goroutine at a time.
type meterGateway struct {
	clientID, token string
	conn            *mqttclient.Client // nil before the first report
}

// MeterPower returns the kW that a meter reports. It does not change, so that sums can be checked.
func MeterPower(i int) float64 { return float64(int64(i)*7907%20_000) / 1000 }

func meterEvent(i int, celsius float64, now time.Time) []byte {
	kw := MeterPower(i)
	hours := now.Sub(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)).Hours()
	volts := 230 + 3*math.Sin(10*hours+float64(i))
	return fmt.Appendf(nil, `{"kw":%g,"kwh":%.2f,"volts":%.1f,"amps":%.2f,"celsius":%g}`, kw, kw*hours, volts, 1000*kw/volts, celsius)
}

// report sends an event for each of some meters of one gateway, and waits for the acknowledgements.
func (m *Meters) report(ctx context.Context, from, to int, celsius func(meter int) float64) error {
	g := m.gateways[from/metersPerGateway]
	if g.conn == nil || g.conn.Err() != nil {
		conn, err := m.Config.dial(ctx, g.clientID, g.token)
		if err != nil {
			return fmt.Errorf("connect a gateway to %s: %w", m.Config.Broker, err)
		}
		g.conn = conn
	}
	answers := make(chan error, to-from)
	for i := from; i < to; i++ {
		event := mqttclient.Message{Topic: "iot-2/type/meter/id/" + MeterID(i) + "/evt/status/fmt/json", QoS: 1}
		event.Payload = meterEvent(i, celsius(i), time.Now())
		if err := g.conn.PublishAsync(ctx, event, func(err error) { answers <- err }); err != nil {
			return err
		}
	}
	for range to - from {
		select {
		case err := <-answers:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Report makes each meter in a range of numbers send an event, as fast as the server accepts them.
func (m *Meters) Report(ctx context.Context, from, to int, celsius float64) error {
	var sending errgroup.Group
	for from < to {
		first, last := from, min(to, from-from%metersPerGateway+metersPerGateway)
		sending.Go(func() error { return m.report(ctx, first, last, func(int) float64 { return celsius }) })
		from = last
	}
	return sending.Wait()
}

// Close disconnects the gateways. The next report connects them again.
func (m *Meters) Close() {
	for _, g := range m.gateways {
		if g.conn != nil {
			g.conn.Abort()
			g.conn = nil
		}
	}
}

// MeterInterval returns how often each of n meters reports. That stays within the default limits of gateways and organisations.
func MeterInterval(n int) time.Duration {
	return max(30*time.Second, (time.Duration(n) * 300 * time.Microsecond).Round(time.Second))
}

// usualCelsius makes one meter in a thousand too warm.
func usualCelsius(meter int) float64 {
	if meter%1000 == 7 {
		return 71
	}
	return float64(25 + meter%15)
}

// run is Simulation.Run. The gateways begin one after another, which spreads their reports over the interval.
func (m *Meters) run(ctx context.Context, ready func()) error {
	defer m.Close()
	if err := m.report(ctx, 0, 1, usualCelsius); err != nil && ctx.Err() == nil {
		return err
	}
	ready()
	running, ctx := errgroup.WithContext(ctx)
	for first := 0; first < m.size; first += metersPerGateway {
		running.Go(func() error { return m.keepReporting(ctx, first) })
		sleep.For(ctx, 300*time.Millisecond)
	}
	return running.Wait()
}

// keepReporting is the main loop of one gateway. It returns when ctx ends, or with ErrRemoved.
func (m *Meters) keepReporting(ctx context.Context, first int) error {
	for ctx.Err() == nil {
		next := time.Now().Add(MeterInterval(m.size))
		if err := m.reportSlowly(ctx, first, min(first+metersPerGateway, m.size)); err != nil && ctx.Err() == nil {
			if _, missing := m.Config.API.GetOrg(ctx, m.Org); hasStatus(missing, http.StatusNotFound) {
				return ErrRemoved
			}
			m.Config.Warn(err)
		}
		sleep.For(ctx, time.Until(next))
	}
	return nil
}

// reportSlowly is report at half the rate that a gateway may have by default.
func (m *Meters) reportSlowly(ctx context.Context, from, to int) error {
	const perSecond = 50
	for ; from < to; from += perSecond {
		if err := m.report(ctx, from, min(from+perSecond, to), usualCelsius); err != nil {
			return err
		}
		if !sleep.For(ctx, time.Second) {
			return ctx.Err()
		}
	}
	return nil
}
