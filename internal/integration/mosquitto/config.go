package mosquitto

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// A source is a file or plugin that decides who gets in, or what they may do.
type source struct {
	kind kind
	file string // empty: not known
	at   place  // where the configuration names it; zero if a flag does
}

// A listener has the sources that hold for it alone.
type listener struct {
	sources []*source
	mount   string
	local   bool // only its own machine reaches it
	tls     tlsOptions
}

// A config is a mosquitto.conf that is being read, with what it includes.
type config struct {
	disk Disk
	main string
	out  *Import

	global      []*source
	listeners   []*listener // the first has what stands before any listener line
	perListener bool
	named       map[string]*source // by plugin_load
	plugin      *source            // the one that plugin_opt_ lines belong to
	bridge      *section
	including   bool
	unclear     bool // a line was not understood
}

// parse reads the text of one configuration file.
func (c *config) parse(file, text string) error {
	for n, line := range lines(text) {
		at := place{file, n}
		key, value := cutWord(line)
		switch key = strings.ToLower(key); {
		case key == "include_dir":
			if err := c.include(at, value); err != nil {
				return fmt.Errorf("%s: include_dir: %w", at, err)
			}
		case key == "connection":
			c.endBridge()
			c.bridge = &section{Bridge: Bridge{Name: value}, at: at}
		case c.bridge != nil && c.bridge.option(at, key, value):
		case c.pluginOption(at, key, value):
		case c.current().tls.option(at, key, value):
		default:
			c.option(at, key, value)
		}
	}
	return nil
}

func (c *config) endBridge() {
	if c.bridge != nil {
		c.bridge.add(c.out)
	}
	c.bridge = nil
}

// include reads the .conf files of a folder in Mosquitto's order: by name, ignoring case.
func (c *config) include(at place, dir string) error {
	if c.including {
		return errors.New("it is allowed only in the main file")
	}
	c.including = true
	defer func() { c.including = false }()
	entries, dir, err := find(c.disk.ReadDir, c.main, dir)
	if err != nil {
		return err
	}
	slices.SortStableFunc(entries, func(a, b fs.DirEntry) int {
		return cmp.Compare(strings.ToUpper(a.Name()), strings.ToUpper(b.Name()))
	})
	for _, e := range entries {
		if !strings.EqualFold(filepath.Ext(e.Name()), ".conf") {
			continue
		}
		file := filepath.Join(dir, e.Name())
		text, err := c.disk.ReadFile(file)
		if err != nil {
			return err
		}
		if err := c.parse(file, string(text)); err != nil {
			return err
		}
	}
	return nil
}

// find reads name from the working directory, as Mosquitto does, or else from beside
// the configuration. It also returns the name that worked.
func find[T any](read func(string) (T, error), config, name string) (T, string, error) {
	v, err := read(name)
	if errors.Is(err, fs.ErrNotExist) && config != "" && name != "" && !filepath.IsAbs(name) {
		name = filepath.Join(filepath.Dir(config), name)
		v, err = read(name)
	}
	return v, name, err
}

func (c *config) current() *listener { return c.listeners[len(c.listeners)-1] }

// use applies s to the current listener only, or to all.
func (c *config) use(s *source, only bool) {
	if only {
		c.current().sources = append(c.current().sources, s)
	} else {
		c.global = append(c.global, s)
	}
}

func (c *config) option(at place, key, value string) {
	word, rest := cutWord(strings.ToLower(value))
	switch key {
	case "listener":
		host, _ := cutWord(rest)
		c.listeners = append(c.listeners, &listener{local: word == "0" || host == "localhost" || net.ParseIP(host).IsLoopback()})
		c.current().tls.port = word
	case "per_listener_settings":
		c.perListener = word == "true" || word == "1"
	case "password_file":
		c.use(&source{passwordFile, value, at}, c.perListener)
	case "acl_file":
		c.use(&source{aclFile, value, at}, c.perListener)
	case "mount_point":
		c.current().mount = value
	case "queue_qos0_messages":
		if word == "true" || word == "1" {
			c.out.Warnings = append(c.out.Warnings, fmt.Sprintf(
				"queue_qos0_messages is not imported; offline clients miss messages with QoS 0, so publish and subscribe with QoS 1 (%s)", at))
		}
	default:
		if counterpart := limits[key]; counterpart != "" {
			c.out.Warnings = append(c.out.Warnings, fmt.Sprintf("%s %s is not imported; its counterpart is %s (%s)",
				key, safetext.Ellipsis(value, maxQuoted), counterpart, at))
		} else if lost[key] == "" && !slices.Contains(irrelevant, key) {
			c.notUnderstood(at, key)
		}
	}
	if why := lost[key]; why != "" && word != "false" && word != "0" {
		c.out.leaveAt(at, "%s %s: %s", key, safetext.Ellipsis(value, maxQuoted), why)
	}
}

func (c *config) notUnderstood(at place, key string) {
	if n := strings.IndexAny(key, ":="); n >= 0 {
		key = key[:n+1] // a password may follow
	}
	c.out.leaveAt(at, "%q is not understood", safetext.Ellipsis(key, maxQuoted))
	c.unclear = true
}

// pluginOption handles a line about plugins, and reports whether it is one.
func (c *config) pluginOption(at place, key, value string) bool {
	switch key {
	case "plugin", "auth_plugin", "global_plugin":
		c.loadPlugin(at, value)
		c.use(c.plugin, c.perListener && key != "global_plugin")
	case "plugin_load":
		name, library := cutWord(value)
		c.loadPlugin(at, library)
		c.named[name] = c.plugin
	case "plugin_use":
		c.plugin = cmp.Or(c.named[value], &source{kind: unknownPlugin, at: at})
		c.use(c.plugin, true)
	default:
		prefix, option, _ := strings.Cut(key, "_opt_")
		switch {
		case prefix != "plugin" && prefix != "auth":
			return false
		case c.plugin == nil:
			c.notUnderstood(at, key)
		case fileOptions[c.plugin.kind] == "", option == "password_init_file":
		case fileOptions[c.plugin.kind] == option:
			c.plugin.file, c.plugin.at = value, at
		default:
			c.notUnderstood(at, key)
		}
	}
	return true
}

func (c *config) loadPlugin(at place, library string) {
	c.plugin = &source{kind: pluginKind(library), at: at}
	if fileOptions[c.plugin.kind] == "" {
		c.out.leaveAt(at, "plugin %s: it cannot be imported", safetext.Ellipsis(library, maxQuoted))
	}
}
