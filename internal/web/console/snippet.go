package console

import (
	"bytes"
	"embed"
	"encoding/json"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
)

// A Server is how clients reach the broker.
type Server struct {
	Host      string
	MQTTPort  int
	URL       string // of the console and the API
	Authority []byte // PEM; nil: everybody trusts who signed the server's certificate
}

// A client is what a snippet is filled in with. What is secret is in it only if it was
// made for the page that shows it.
type client struct {
	Host    string
	Port    int
	Console string
	PEM     string // of the authority that it has to trust; empty: as Server says

	Org, Type, Device  string // Type and Device are empty for an MQTT user
	ID, User, Password string
	Topic, Payload     string // what it sends
	Orders             string // the filter of what it is sent
	OwnTopics          bool   // it is a device that does not use Watson's topics

	// Who hears it, on which topic.
	AppID, AppUser, AppPassword, Heard string
}

// hidden stands where a secret belongs.
const hidden = "ITS-TOKEN"

func newClient(at Server, org records.Org) client {
	return client{Host: at.Host, Port: at.MQTTPort, Console: at.URL, PEM: string(at.Authority), Org: string(org.ID),
		Password: hidden, Payload: `{"celsius": 21.5}`}
}

// device returns how a device connects.
func (c client) device(typ, id string) client {
	c.Type, c.Device = typ, id
	c.ID, c.User = auth.Device.String()[:1]+":"+c.Org+":"+typ+":"+id, "use-token-auth"
	c.Topic, c.Orders = "iot-2/evt/status/fmt/json", "iot-2/cmd/+/fmt/+"
	c.AppID, c.AppUser, c.AppPassword = "a:"+c.Org+":home-assistant", "AN-API-KEY", hidden
	c.Heard = "iot-2/type/" + typ + "/id/" + id + "/evt/status/fmt/json"
	return c
}

// mappedDevice returns how a device connects in an organisation with its own topics.
func (c client) mappedDevice(typ, id, username string, topics []deviceTopic) client {
	c.Type, c.Device, c.OwnTopics = typ, id, true
	c.ID, c.User = id, username
	c.Topic, c.Orders = id+"/data", id+"/commands"
	c = c.withTopics(topics)
	c.AppID, c.AppUser, c.AppPassword = "home-assistant", "AN-MQTT-USER", hidden
	return c
}

// withTopics has the client use the topics of a mapping, where that has any.
func (c client) withTopics(topics []deviceTopic) client {
	for _, t := range slices.Backward(topics) { // the first of each role counts
		example := mapping.Example(t.Template)
		switch {
		case copied(strings.Split(example, "/")...) != nil: // it is not fit for a line of code
		case t.Role == mapping.Events:
			c.Topic = example
		case t.Role == mapping.Commands:
			c.Orders = example
		}
	}
	c.Heard = c.Topic
	return c
}

// user returns how an MQTT user connects that may choose its topics, or is of a home.
func (c client) user(name, username string, org records.Org) client {
	if copied(name) != nil {
		name = "client" // its own is not fit for a topic
	}
	c.ID, c.User, c.Topic = name, username, "home/"+name+"/climate"
	if org.Hemtjanst {
		c.Topic = "current/" + name + "/climate"
		if org.Home.Prefix {
			c.Topic = c.Org + "/" + c.Topic
		}
	}
	c.Orders, c.Heard = c.Topic, c.Topic
	c.AppID, c.AppUser, c.AppPassword = "home-assistant", c.User, c.Password
	return c
}

// CA reports whether the authority has to be given to the client.
func (c client) CA() bool { return c.PEM != "" }

func (c client) Address() string { return net.JoinHostPort(c.Host, strconv.Itoa(c.Port)) }

// Domain is what Watson's SDKs build host names from, which cannot be an IP address.
func (c client) Domain() string {
	if net.ParseIP(c.Host) != nil {
		return "localhost" // Host is an address only while no domain is set
	}
	return c.Host
}

// URL is the address as the libraries of Paho have it, MQTTS as others do.
func (c client) URL() string   { return (&url.URL{Scheme: "ssl", Host: c.Address()}).String() }
func (c client) MQTTS() string { return (&url.URL{Scheme: "mqtts", Host: c.Address()}).String() }

// A kit is a library or a program of others that speaks MQTT.
type kit struct {
	Name, Words string
	File        string // to save the snippet as; empty: it is typed
	Devices     bool   // it is for devices, and not for MQTT users
}

// kits are in the order in which they are offered. Each has its template in snippets.
var kits = []kit{
	{Name: "mosquitto_pub", Words: "mosquitto_pub"},
	{Name: "mosquitto_sub", Words: "mosquitto_sub"},
	{Name: "python", Words: "Python", File: "publish.py"},
	{Name: "javascript", Words: "JavaScript", File: "publish.js"},
	{Name: "go", Words: "Go", File: "main.go"},
	{Name: "java", Words: "Java", File: "Publish.java"},
	{Name: "c", Words: "C", File: "publish.c"},
	{Name: "esp-idf", Words: "ESP-IDF", File: "mqtt.c"},
	{Name: "arduino", Words: "Arduino", File: "publish.ino"},
	{Name: "home-assistant", Words: "Home Assistant"},
	{Name: "node-red", Words: "Node-RED", File: "flow.json"},
	{Name: "edge", Words: "KeepMQ edge agent", Devices: true},
	{Name: "watson-node", Words: "Watson SDK for Node.js", File: "publish.js", Devices: true},
	{Name: "watson-python", Words: "Watson SDK for Python", File: "publish.py", Devices: true},
}

//go:embed snippets/*.tmpl
var snippetFiles embed.FS

// snippets have other marks than pages, which leaves braces to the languages.
var snippets = template.Must(template.New("").Delims("[[", "]]").Funcs(template.FuncMap{
	"sh": safetext.ShellWord, "str": literal, "lines": func(s string) []string { return slices.Collect(strings.Lines(s)) },
}).ParseFS(snippetFiles, "snippets/*.tmpl"))

// snippet returns what makes a kit connect as c.
func (k kit) snippet(c client) (string, error) {
	var b bytes.Buffer
	if err := snippets.ExecuteTemplate(&b, k.Name+".tmpl", c); err != nil {
		return "", fmt.Errorf("write snippet for %s: %w", k.Name, err)
	}
	return strings.TrimSpace(b.String()) + "\n", nil
}

// literal quotes text as all the languages of the snippets do. What would end the line or
// the text is escaped.
func literal(s string) (string, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(s)
	return strings.TrimSuffix(b.String(), "\n"), err
}
