package plan

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// The protocols, which are the schemes of a source's address.
const (
	ModbusTCP = "modbus"
	ModbusRTU = "modbus-rtu" // on a serial port, or through a serial device server
	OPCUA     = "opc.tcp"
	MQTT      = "mqtts"
)

// A Source is one Modbus unit, OPC UA server or MQTT broker. docs/edge.md explains the keys.
type Source struct {
	Name      string        `yaml:"name"`
	Address   string        `yaml:"address"`
	Interval  time.Duration `yaml:"interval"`
	Timeout   time.Duration `yaml:"timeout"`
	Heartbeat time.Duration `yaml:"heartbeat"`
	Points    []Point       `yaml:"points"`

	// Modbus.
	Unit     *Int   `yaml:"unit"`
	Order    string `yaml:"order"`
	MaxBlock Int    `yaml:"max_block"`
	MaxGap   Int    `yaml:"max_gap"`
	Baud     Int    `yaml:"baud"`
	Parity   string `yaml:"parity"`
	StopBits Int    `yaml:"stop_bits"`

	ConnectDelay time.Duration `yaml:"connect_delay"`
	Pause        time.Duration `yaml:"pause"`

	// OPC UA and MQTT. The files are in the folder "secrets" on the device.
	Username     string `yaml:"username"`
	PasswordFile string `yaml:"password_file"`
	CAFile       string `yaml:"ca_file"`

	OPCUAKeys `yaml:",inline"`

	// Worked out from the above.
	Protocol string `yaml:"-"`
	Target   string `yaml:"-"` // host:port, or a serial port
	Line     string `yaml:"-"` // the settings of a serial port; "" on a network
}

// Modbus reports whether the source speaks either kind of Modbus.
func (s *Source) Modbus() bool { return s.Protocol == ModbusTCP || s.Protocol == ModbusRTU }

// Check checks how a source is reached, but not its name or points, and fills in the defaults.
func (s *Source) Check() error {
	var m mistakes
	s.check(&m)
	return m.err()
}

// serialPort keeps a configuration from opening other files. Opening /dev/watchdog
// would be enough to restart the machine.
var serialPort = regexp.MustCompile(`^(/dev/(tty|rs485|cu\.|pts/|serial|serial/by-id/|serial/by-path/)\w[\w.:+-]*|/dev/rs485|COM\d+)$`)

func (s *Source) checkAddress(m *mistakes) {
	if serialPort.MatchString(s.Address) {
		s.Protocol, s.Target = ModbusRTU, s.Address
		s.Baud, s.StopBits = cmp.Or(s.Baud, 19200), cmp.Or(s.StopBits, 1)
		within(m, "baud", s.Baud, 300, 1_000_000)
		within(m, "stop_bits", s.StopBits, 1, 2)
		m.choice("parity", &s.Parity, "even", "none", "odd")
		s.Line = fmt.Sprintf("%d 8%c%d", s.Baud, unicode.ToUpper(rune(s.Parity[0])), s.StopBits)
		return
	}
	u, err := url.Parse(s.Address)
	if err != nil {
		u = &url.URL{}
	}
	standard := map[string]string{ModbusTCP: "502", ModbusRTU: "502", OPCUA: "4840", MQTT: "8883"}[u.Scheme]
	port, err := strconv.ParseUint(cmp.Or(u.Port(), standard), 10, 16)
	switch {
	case u.User != nil:
		m.add("address must not hold a user or password; use username and password_file")
	case u.Scheme == "mqtt":
		m.add("MQTT needs TLS: give the broker a TLS listener, and use mqtts://")
	case standard == "" || u.Hostname() == "" || err != nil || port == 0 || len(s.Address) > 300 || u.Scheme != OPCUA && (len(u.Path) > 1 || u.RawQuery != ""):
		m.add("address must be modbus://HOST:502, a serial port such as /dev/ttyUSB0, modbus-rtu://HOST:PORT, opc.tcp://HOST:4840 or mqtts://HOST:8883")
	default:
		u.Host = net.JoinHostPort(u.Hostname(), strconv.FormatUint(port, 10))
		s.Protocol, s.Target, s.Address = u.Scheme, u.Host, u.String()
	}
}

func (s *Source) check(m *mistakes) {
	if s.checkAddress(m); s.Protocol == "" {
		return
	}
	switch {
	case s.Line == "" && (s.Baud != 0 || s.Parity != "" || s.StopBits != 0):
		m.add("baud, parity and stop_bits are only for serial ports")
	case !s.Modbus() && (s.Unit != nil || s.Order != "" || s.MaxBlock != 0 || s.MaxGap != 0 || s.ConnectDelay != 0 || s.Pause != 0):
		m.add("unit, order, max_block, max_gap, connect_delay and pause are only for Modbus")
	case s.Modbus() && s.Username+s.PasswordFile != "":
		m.add("Modbus has no username or password_file")
	case s.Protocol != MQTT && s.CAFile != "":
		m.add("ca_file is only for MQTT")
	case s.Protocol == MQTT && s.Interval != 0:
		m.add("MQTT has no interval: every message is read")
	case s.PasswordFile != "" && s.Username == "":
		m.add("password_file needs a username")
	}
	if s.Protocol != OPCUA {
		s.checkNoOPCUAKeys(m)
	}
	for _, file := range []string{s.PasswordFile, s.CAFile} {
		if file != "" && !namePattern.MatchString(file) {
			m.add(`password_file and ca_file must be names of files in the agent's folder "secrets", without a path`)
		}
	}
	s.Interval, s.Heartbeat = cmp.Or(s.Interval, time.Second), cmp.Or(s.Heartbeat, time.Minute)
	within(m, "interval", s.Interval, 100*time.Millisecond, 24*time.Hour)
	within(m, "heartbeat", s.Heartbeat, time.Second, 24*time.Hour)
	longest := time.Minute
	switch s.Protocol {
	case OPCUA:
		s.checkOPCUA(m)
	case MQTT:
		s.Timeout, longest = cmp.Or(s.Timeout, time.Hour), 366*24*time.Hour
	default:
		s.Timeout, s.MaxBlock, s.Unit = cmp.Or(s.Timeout, time.Second), cmp.Or(s.MaxBlock, 125), cmp.Or(s.Unit, new(Int(1)))
		m.choice("order", &s.Order, Orders...)
		within(m, "max_block", s.MaxBlock, 1, 125)
		within(m, "max_gap", s.MaxGap, 0, 123)
		within(m, "connect_delay", s.ConnectDelay, 0, 30*time.Second)
		within(m, "pause", s.Pause, 0, 10*time.Second)
		if s.Protocol == ModbusRTU {
			within(m, "unit", *s.Unit, 1, 247)
		} else {
			within(m, "unit", *s.Unit, 0, 255)
		}
	}
	within(m, "timeout", s.Timeout, 10*time.Millisecond, longest)
}

// checkPoints also replaces each point that has a count by that many, up to room in all.
func (s *Source) checkPoints(m *mistakes, room int) {
	if s.Protocol == OPCUA {
		s.checkFingerprint(m)
	}
	if len(s.Points) == 0 {
		m.add("it has no points; keepmq edge discover finds them")
	}
	given, where, names := s.Points, strings.TrimSuffix(m.where, ": "), map[string]bool{}
	s.Points = nil
	for i, p := range given {
		m.where = fmt.Sprintf("%s, point %.70s: ", where, cmp.Or(p.Name, strconv.Itoa(i+1)))
		if int(max(p.Count, 1)) > room-len(s.Points) {
			m.add("a device may have %d points", MaxPoints)
			return
		}
		p.check(m, s)
		for k := range int(max(p.Count, 1)) {
			q := p
			if p.Count > 0 {
				q.Name, q.Register = fmt.Sprintf("%s_%d", p.Name, k), p.Register+k*p.Width()
			}
			if names[q.Name] {
				m.add("two points are called %s", q.Name)
			}
			names[q.Name], s.Points = true, append(s.Points, q)
		}
	}
}
