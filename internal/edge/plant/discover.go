package plant

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/edge/localmqtt"
	"github.com/keepmq/keepmq/internal/edge/modbus"
	"github.com/keepmq/keepmq/internal/edge/opcua"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// ports are where sources listen by default.
var ports = map[string]string{plan.ModbusTCP: "502", plan.OPCUA: "4840", plan.MQTT: "8883", plan.PlainMQTT: "1883"}

// A search is one run of Discover.
type search struct {
	link.EdgeSearch
	files            Files
	buses            map[string]*modbus.Bus
	units, registers [2]int
	draft            draft
}

// Discover searches for readable values, and returns a configuration for them. It shares the
// plant's Modbus lines. If ctx ends first, it returns the values that it has found until then.
func (p *Plant) Discover(ctx context.Context, q link.EdgeSearch, files Files) (string, error) {
	units, err := parseRange("units", cmp.Or(q.Units, "1"), 255)
	if err != nil {
		return "", err
	}
	registers, err := parseRange("registers", cmp.Or(q.Registers, "0-199"), 65535)
	if err != nil {
		return "", err
	}
	if err := q.Check(); err != nil {
		return "", err
	}
	if len(q.Addresses) == 0 {
		usb, _ := filepath.Glob("/dev/ttyUSB*") // the pattern is valid
		q.Addresses = append(usb, "127.0.0.1")
	}
	s := search{EdgeSearch: q, files: files, buses: p.buses, units: units, registers: registers}
	for _, given := range q.Addresses {
		addresses, err := scan(ctx, given, ports)
		s.draft.note(given, err)
		for _, address := range addresses {
			s.draft.note(address, guarded(func() error { return s.explore(ctx, address, address == given) }))
		}
	}
	return s.draft.finish()
}

func parseRange(what, text string, most int) ([2]int, error) {
	from, to, _ := strings.Cut(text, "-")
	first, err1 := strconv.Atoi(from)
	last, err2 := strconv.Atoi(cmp.Or(to, from))
	if err1 != nil || err2 != nil || first > last || last > most {
		return [2]int{}, fmt.Errorf("%s must be a number or a range such as 1-10, up to %d", what, most)
	}
	return [2]int{first, last}, nil
}

// scan returns the addresses of the sources on a host or network. Anything else is
// an address already.
func scan(ctx context.Context, where string, ports map[string]string) ([]string, error) {
	var hosts []string
	if network, err := netip.ParsePrefix(where); err == nil {
		if network.Addr().BitLen()-network.Bits() > 8 {
			return nil, errors.New("a network may have 256 addresses, as a /24 has")
		}
		for a := network.Masked().Addr(); network.Contains(a); a = a.Next() {
			hosts = append(hosts, a.String())
		}
	} else if net.ParseIP(where) != nil || where != "" && !strings.ContainsAny(where, ":/") && !strings.HasPrefix(where, "COM") {
		hosts = []string{where}
	} else {
		return []string{where}, nil
	}
	var all sync.WaitGroup
	found, slots := make([]string, len(hosts)*len(ports)), make(chan struct{}, 96)
	for i, host := range hosts {
		for k, scheme := range slices.Sorted(maps.Keys(ports)) {
			slots <- struct{}{}
			all.Go(func() {
				defer func() { <-slots }()
				target := net.JoinHostPort(host, ports[scheme])
				if c, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", target); err == nil {
					c.Close()
					found[i*len(ports)+k] = scheme + "://" + target
				}
			})
		}
	}
	all.Wait()
	if found = slices.DeleteFunc(found, func(s string) bool { return s == "" }); len(found) == 0 {
		return nil, fmt.Errorf("nothing listens on the ports %v", slices.Sorted(maps.Values(ports)))
	}
	return found, nil
}

func (s *search) explore(ctx context.Context, address string, named bool) error {
	kind := plan.Source{Address: address}
	if err := kind.Check(); err != nil {
		return err
	}
	source := plan.Source{Address: address}
	switch {
	case kind.Line != "":
		source.Baud, source.Parity, source.StopBits = plan.Int(s.Baud), s.Parity, plan.Int(s.StopBits)
	case kind.Modbus():
		source.Timeout = 3 * time.Second // a gateway may retry on its own line
	case kind.Protocol == plan.OPCUA:
		source.Username, source.PasswordFile, source.Security = s.Username, s.PasswordFile, s.Security
	case kind.MQTT():
		source.Username, source.PasswordFile, source.CAFile = s.Username, s.PasswordFile, s.CAFile
	}
	if !named { // a password goes only where the user said, not to whatever a scan finds
		source.Username, source.PasswordFile = "", ""
	}
	if kind.Protocol == plan.PlainMQTT && !named { // it is for the scan's brokers with TLS
		source.CAFile = ""
	}
	if err := source.Check(); err != nil {
		return err
	}
	password, roots, err := s.files.load(source)
	var found []plan.Finding
	switch {
	case err != nil:
	case source.Modbus():
		return s.exploreUnits(ctx, source)
	case source.MQTT():
		source.Name = "mqtt"
		found, err = (&localmqtt.Broker{Source: source, Password: password, Roots: roots}).Discover(ctx, time.Duration(cmp.Or(s.Listen, 10))*time.Second)
	default:
		source.Name = "opcua"
		server := opcua.Server{Source: source, Password: password, Identity: s.files.Identity}
		found, err = server.Discover(ctx)
		source = server.Source
	}
	s.draft.add(source, found)
	if err == nil && found == nil {
		err = errors.New("it answers, but shows no values")
	}
	return err
}

func (s *search) exploreUnits(ctx context.Context, source plan.Source) error {
	bus := s.buses[source.Target]
	if bus == nil {
		bus = modbus.NewBus(source)
		defer bus.Close()
	}
	for unit := s.units[0]; unit <= s.units[1]; unit++ {
		source.Name, source.Unit = fmt.Sprint("unit", unit), new(plan.Int(unit))
		found, err := bus.Discover(ctx, source, s.registers[0], s.registers[1])
		s.draft.add(source, found)
		if ctx.Err() != nil || modbus.Unreachable(err) {
			return err
		}
		if err == nil && found == nil {
			err = errors.New("it has none of these addresses; try other registers")
		}
		s.draft.note(fmt.Sprint(source.Address, " unit ", unit), err)
	}
	return nil
}
