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

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// The protocols, which are the schemes of a source's address.
const (
	ModbusTCP = "modbus"
	ModbusRTU = "modbus-rtu" // on a serial port, or through a serial device server
	OPCUA     = "opc.tcp"
	MQTT      = "mqtts"
	PlainMQTT = "mqtt" // without TLS, as most brokers in plants are
)

// A Source is one Modbus unit, OPC UA server or MQTT broker. docs/reference/edge-sources.md explains the keys.
type Source struct {
	Name      string        `yaml:"name"`
	Address   string        `yaml:"address"`
	Interval  time.Duration `yaml:"interval"`
	Timeout   time.Duration `yaml:"timeout"`
	Heartbeat time.Duration `yaml:"heartbeat"`
	Device    string        `yaml:"device"` // TYPE:ID, if the values are not the agent's own
	NoValue   Markers       `yaml:"no_value"`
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

	// MQTT.
	ClientID  string `yaml:"client_id"`
	TimeField string `yaml:"time_field"`
	TimeZone  string `yaml:"time_zone"`

	// Worked out from the above.
	Protocol string `yaml:"-"`
	Target   string `yaml:"-"` // host:port, or a serial port
	Line     string `yaml:"-"` // the settings of a serial port; "" on a network
}

// Modbus reports whether the source speaks either kind of Modbus.
func (s *Source) Modbus() bool { return s.Protocol == ModbusTCP || s.Protocol == ModbusRTU }

// MQTT reports whether the source is a broker, with or without TLS.
func (s *Source) MQTT() bool { return s.Protocol == MQTT || s.Protocol == PlainMQTT }

// Channel returns the name that identifies a point's channel among those of the whole
// configuration. A source that is a device of its own leaves its name out, so that all
// meters of a type have the same channels.
func (s *Source) Channel(point string) string {
	if s.Device != "" {
		return s.Device + "/" + point
	}
	return s.Name + "." + point
}

// Check checks how a source is reached, but not its name or points, and fills in the defaults.
func (s *Source) Check() error {
	var m mistakes
	s.check(&m)
	return m.err()
}

// serialPort keeps a configuration from opening other files. Opening /dev/watchdog
// would be enough to restart the machine.
var serialPort = regexp.MustCompile(`^(/dev/(tty|rs485|cu\.|pts/|serial|serial/by-id/|serial/by-path/)\w[\w.:+-]*|/dev/rs485|COM\d+)$`)

var devicePattern = regexp.MustCompile(`^[\w.-]{1,36}:[\w.:-]{1,128}$`)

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
	standard := map[string]string{ModbusTCP: "502", ModbusRTU: "502", OPCUA: "4840", MQTT: "8883", PlainMQTT: "1883"}[u.Scheme]
	port, err := strconv.ParseUint(cmp.Or(u.Port(), standard), 10, 16)
	switch {
	case u.User != nil:
		m.add("address must not hold a user or password; use username and password_file")
	case standard == "" || u.Hostname() == "" || err != nil || port == 0 || len(s.Address) > 300 || u.Scheme != OPCUA && (len(u.Path) > 1 || u.RawQuery != ""):
		m.add("address must be modbus://HOST:502, a serial port such as /dev/ttyUSB0, modbus-rtu://HOST:PORT, opc.tcp://HOST:4840, mqtts://HOST:8883 or mqtt://HOST:1883")
	default:
		u.Host = net.JoinHostPort(u.Hostname(), strconv.FormatUint(port, 10))
		s.Protocol, s.Target, s.Address = u.Scheme, u.Host, u.String()
	}
}

func (s *Source) check(m *mistakes) {
	s.checkAddress(m)
	if s.Protocol == "" {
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
		m.add("ca_file is only for mqtts://")
	case !s.MQTT() && s.TimeField+s.TimeZone != "":
		m.add("time_field and time_zone are only for MQTT")
	case !s.MQTT() && s.ClientID != "":
		m.add("client_id is only for MQTT")
	case s.ClientID != "" && (len(s.ClientID) > maxClientID || !safetext.IsLine(s.ClientID, maxClientID)):
		m.add("client_id must be one line of at most %d bytes", maxClientID)
	case s.Device != "" && !devicePattern.MatchString(s.Device):
		m.add("device must be TYPE:ID, as in meter:m-17, of letters a-z, digits, _, - or .; the type has up to 36, the ID up to 128 and also colons")
	case s.MQTT() && s.Interval != 0:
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
	case MQTT, PlainMQTT:
		s.Timeout, longest = cmp.Or(s.Timeout, time.Hour), 366*24*time.Hour
		s.checkTimeKeys(m)
	default:
		s.Timeout, s.MaxBlock, s.Unit = cmp.Or(s.Timeout, time.Second), cmp.Or(s.MaxBlock, 125), cmp.Or(s.Unit, new(Int(1)))
		m.choice("order", &s.Order, Orders...)
		s.checkMarkers(m)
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

// checkPoints checks the points, and expands each that has a count or flags into several, up to room points in total.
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
		if int64(max(p.Count, 1))*int64(max(len(p.Flags), 1)) > int64(room-len(s.Points)) {
			m.add("a device may have %d points", MaxPoints)
			return
		}
		p.check(m, s)
		for _, q := range p.expand() {
			if names[q.Name] {
				m.add("two points are called %s", q.Name)
			}
			names[q.Name], s.Points = true, append(s.Points, q)
		}
	}
}
