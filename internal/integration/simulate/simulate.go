// Package simulate runs a made-up fleet against a server, so that there is something to look at.
//
// The fleet lives in an organisation of its own, and is removed by deleting that. It is made
// through the public API, and its devices connect over MQTT like any others.
package simulate

import (
	"cmp"
	"context"
	"crypto/tls"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/client"
)

// The history that a new fleet gets.
const (
	historyLength = 24 * time.Hour
	historyStep   = 2 * time.Minute
)

//go:embed dashboard.json
var dashboard json.RawMessage

// Config says where the server is.
type Config struct {
	API    *client.Client // of an administrator of the installation
	Broker string         // host:port
	TLS    *tls.Config

	// Meters, if set, is the size of a fleet of meters, which takes the place of the cold chain. It needs the next two fields.
	Meters   int
	Progress func(registered int)
	Warn     func(error) // a gateway could not report, and will try again; called from any goroutine
}

// A Simulation is a fleet that exists on a server.
type Simulation struct {
	Org       string // the organisation's id
	Dashboard string // the address of its page

	config Config
	fleet  []*device
	meters *Meters // nil for the cold chain
}

// Devices returns the size of the fleet.
func (s *Simulation) Devices() int { return cmp.Or(s.config.Meters, len(s.fleet)) }

// Create makes the organisation with its devices, their history, alarm rules and a dashboard.
// If that fails, it removes the organisation again.
func Create(ctx context.Context, config Config) (*Simulation, error) {
	org, err := createOrg(ctx, config.API)
	if err != nil {
		return nil, err
	}
	s := &Simulation{Org: org, config: config, fleet: newFleet(time.Now())}
	if err := s.populate(ctx); err != nil {
		return nil, errors.Join(err, Remove(context.WithoutCancel(ctx), config.API, org))
	}
	return s, nil
}

func (s *Simulation) populate(ctx context.Context) error {
	if s.config.Meters > 0 {
		return s.populateWithMeters(ctx)
	}
	for _, typ := range deviceTypes {
		if err := s.createType(ctx, typ); err != nil {
			return fmt.Errorf("create type %s: %w", typ.id, err)
		}
	}
	for _, d := range s.fleet {
		if err := s.createDevice(ctx, d); err != nil {
			return fmt.Errorf("create device %s: %w", d.name, err)
		}
		if err := s.importHistory(ctx, d); err != nil {
			return fmt.Errorf("import the history of %s: %w", d.name, err)
		}
	}
	for _, depot := range sites {
		if err := s.createGroup(ctx, depot); err != nil {
			return fmt.Errorf("create group %s: %w", depot.group, err)
		}
	}
	return s.createRulesAndDashboard(ctx, alarmRules, dashboard)
}

func (s *Simulation) createRulesAndDashboard(ctx context.Context, rules []client.AlarmRule, dashboard json.RawMessage) error {
	api := s.config.API
	for _, rule := range rules {
		if _, err := api.CreateAlarmRule(ctx, s.Org, rule); err != nil {
			return fmt.Errorf("create alarm rule %q: %w", rule.Name, err)
		}
	}
	var made client.Dashboard
	if err := api.Do(ctx, http.MethodPost, "/orgs/"+s.Org+"/dashboards", dashboard, &made); err != nil {
		return fmt.Errorf("create the dashboard: %w", err)
	}
	s.Dashboard = made.URL
	return nil
}

func (s *Simulation) createType(ctx context.Context, typ *deviceType) error {
	if _, err := s.config.API.CreateType(ctx, s.Org, client.NewDeviceType{ID: typ.id, Description: typ.description}); err != nil {
		return err
	}
	_, err := s.config.API.PutChannelDisplays(ctx, s.Org, typ.id, client.ChannelDisplays{Channels: typ.channels})
	return err
}

func (s *Simulation) createDevice(ctx context.Context, d *device) error {
	made, err := s.config.API.CreateDevice(ctx, s.Org, client.NewDevice{Type: d.id, ID: d.name, Info: d.info()})
	if err != nil {
		return err
	}
	d.clientID, d.token = made.ClientID, made.Token
	at := d.position(d.start)
	_, err = s.config.API.PutDeviceLocation(ctx, s.Org, d.id, d.name, client.Place{Latitude: at.latitude, Longitude: at.longitude})
	return err
}

func (s *Simulation) createGroup(ctx context.Context, depot site) error {
	if _, err := s.config.API.CreateGroup(ctx, s.Org, client.NewGroup{ID: depot.group, Description: depot.city + " depot"}); err != nil {
		return err
	}
	var members client.GroupChange
	for _, d := range s.fleet {
		if d.home == depot {
			members.Add = append(members.Add, client.DeviceName{Type: d.id, ID: d.name})
		}
	}
	_, err := s.config.API.UpdateGroupDevices(ctx, s.Org, depot.group, members)
	return err
}

func (s *Simulation) importHistory(ctx context.Context, d *device) error {
	for _, series := range d.history() {
		if err := s.config.API.ImportReadings(ctx, s.Org, series); err != nil {
			return err
		}
	}
	return nil
}

// history returns what the device would have sent in the past day, channel by channel.
func (d *device) history() []client.ReadingImport {
	end := d.start
	if d.fault == wrongToken {
		end = end.Add(-wrongTokenFor)
	}
	all := make([]client.ReadingImport, len(d.channels))
	for t := d.start.Add(-historyLength).Truncate(historyStep); t.Before(end); t = t.Add(historyStep) {
		event := d.read(d, t)
		for i, c := range d.channels {
			series := &all[i]
			series.Device, series.Channel = d.fullName(), c.Channel
			var number float64
			switch value := event[c.Channel].(type) {
			case float64:
				number = value
			case bool:
				if value {
					number = 1
				}
			case string:
				series.Texts = append(series.Texts, value)
			}
			series.Times = append(series.Times, t.UnixMilli())
			series.Values = append(series.Values, number)
		}
	}
	return all
}
