package simulate

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/sleep"
	mqttclient "github.com/keepmq/keepmq/internal/mqtt/client"
)

const (
	eventEvery    = 5 * time.Second
	positionEvery = 6 // events
	connectIn     = 20 * time.Second

	// refusedRetry is long, because refusals count against the address, which real clients may share.
	refusedRetry = 10 * time.Minute
)

// ErrRemoved ends Run when somebody else has deleted the organisation.
var ErrRemoved = errors.New("the simulated fleet was removed from the server")

// Run connects the devices, calls ready, and has them send events until ctx ends. A device
// comes back after it was disconnected or the server has restarted.
func (s *Simulation) Run(ctx context.Context, ready func()) error {
	if s.meters != nil {
		return s.meters.run(ctx, ready)
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	for _, d := range s.fleet {
		if d.fault == wrongToken {
			continue
		}
		conn, err := s.config.dial(ctx, d.clientID, d.token)
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			return fmt.Errorf("connect %s to %s: %w", d.name, s.config.Broker, err)
		}
		running.Go(func() { stop(s.keepRunning(ctx, d, conn)) })
	}
	for _, d := range s.fleet {
		if d.fault == wrongToken {
			running.Go(func() { s.keepFailing(ctx, d) })
		}
	}
	if ctx.Err() == nil {
		ready()
	}
	<-ctx.Done()
	if err := context.Cause(ctx); errors.Is(err, ErrRemoved) {
		return err
	}
	return nil
}

func (c Config) dial(ctx context.Context, clientID, token string) (*mqttclient.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, connectIn)
	defer cancel()
	return mqttclient.Dial(ctx, mqttclient.Config{
		Address: c.Broker, TLS: c.TLS.Clone(), CleanStart: true,
		ClientID: clientID, Username: "use-token-auth", Password: secret.New(token),
	})
}

// keepFailing is the main loop of a device with a wrong token.
func (s *Simulation) keepFailing(ctx context.Context, d *device) {
	for {
		conn, err := s.config.dial(ctx, d.clientID, "factory-default-token")
		if err == nil {
			conn.Abort()
		}
		if !sleep.For(ctx, refusedRetry) {
			return
		}
	}
}

// keepRunning is the main loop of a device that has connected. It returns when ctx ends, or with ErrRemoved.
func (s *Simulation) keepRunning(ctx context.Context, d *device, conn *mqttclient.Client) error {
	if d.fault == dropsOut {
		_ = d.sendEvent(ctx, conn) // it is about to fail anyway
		conn.Abort()
		<-ctx.Done()
		return nil
	}
	for {
		d.sendUntilLost(ctx, conn)
		var err error
		conn, err = s.reconnect(ctx, d)
		if conn == nil {
			return err
		}
	}
}

// reconnect returns no connection when ctx ends, or with ErrRemoved.
func (s *Simulation) reconnect(ctx context.Context, d *device) (*mqttclient.Client, error) {
	backoff := sleep.Backoff{Min: time.Second, Max: 30 * time.Second, Jitter: true}
	for backoff.Wait(ctx) {
		// Asking first avoids refusals at the broker: somebody may have disabled or deleted the device.
		stored, err := s.config.API.GetDevice(ctx, s.Org, d.id, d.name)
		if hasStatus(err, http.StatusNotFound) {
			if _, err := s.config.API.GetOrg(ctx, s.Org); hasStatus(err, http.StatusNotFound) {
				return nil, ErrRemoved
			}
			continue
		}
		if stored.Disabled {
			continue
		}
		conn, err := s.config.dial(ctx, d.clientID, d.token)
		if err == nil {
			return conn, nil
		}
		if errs.CodeOf(err) == errs.Unauthenticated { // its token was replaced
			sleep.For(ctx, refusedRetry)
		}
	}
	return nil, nil
}

// sendUntilLost sends events until ctx or the connection ends, and closes the connection.
func (d *device) sendUntilLost(ctx context.Context, conn *mqttclient.Client) {
	defer conn.Abort()
	// The first pause differs between devices, which spreads their events over the interval.
	pause := time.Duration((1 + d.random("phase", 0)) * float64(eventEvery) / 2)
	for n := 0; ; n++ {
		if d.sendEvent(ctx, conn) != nil {
			return
		}
		if d.id == truckType && n%positionEvery == 0 && d.sendPosition(ctx, conn, n == 0) != nil {
			return
		}
		select {
		case <-time.After(pause):
			pause = eventEvery
		case <-conn.Done():
			return
		case <-ctx.Done():
			return
		}
	}
}

func (d *device) sendEvent(ctx context.Context, conn *mqttclient.Client) error {
	return publish(ctx, conn, "iot-2/evt/status/fmt/json", d.read(d, time.Now()))
}

// sendPosition reports a position through device management, for which a device first has to register.
func (d *device) sendPosition(ctx context.Context, conn *mqttclient.Client, register bool) error {
	request := func(topic string, data map[string]any) error {
		return publish(ctx, conn, "iotdevice-1/"+topic, map[string]any{"reqId": rand.Text(), "d": data})
	}
	if register {
		if err := request("mgmt/manage", map[string]any{}); err != nil {
			return err
		}
	}
	at := d.position(time.Now())
	return request("device/update/location", map[string]any{"latitude": at.latitude, "longitude": at.longitude})
}

func publish(ctx context.Context, conn *mqttclient.Client, topic string, payload any) error {
	encoded, err := json.Marshal(payload)
	if err != nil {
		return err
	}
	return conn.Publish(ctx, mqttclient.Message{Topic: topic, Payload: encoded, QoS: 1})
}
