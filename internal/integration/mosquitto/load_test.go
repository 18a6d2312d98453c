package mosquitto

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

const hashArgon = "$argon2id$v=19$m=47104,t=1,p=1$c2FsdHNhbHRzYWx0$MDEyMzQ1Njc4OWFiY2RlZg"

// texts are the contents of files that flags name; empty: none.
type texts struct{ Passwords, ACL, Dynamic string }

func read(x texts) (Import, error) {
	disk := fstest.MapFS{}
	put := func(name, text string) string {
		if text == "" {
			return ""
		}
		disk[name] = &fstest.MapFile{Data: []byte(text)}
		return name
	}
	return Load(disk, Paths{Passwords: put("passwd", x.Passwords), ACL: put("acl", x.ACL), Dynamic: put("dynamic", x.Dynamic)})
}

// load loads a configuration that has these files beside it.
func load(conf string) (Import, error) {
	disk := fstest.MapFS{}
	for name, text := range map[string]string{
		"m.conf":     conf,
		"passwd":     "\ufeffann:" + hashArgon,
		"passwd2":    "bob:" + hash7,
		"acl":        "user\tann\r\nTopic\tWRITE\ta/#\r\ntopic deny\ta/secret",
		"acl2":       "pattern write lab/%u",
		"typo":       "user ann\ntopic #\ntopic denny a/secret",
		"one/a.conf": "acl_file acl",
		"two/b.conf": "password_file passwd",
		"two/README": "not a configuration",
		"dyn.json": `{"clients": [{"username": "ann", "encoded_password": "` + hashArgon + `", "roles": [{"rolename": "r"}]}],
			"roles": [{"rolename": "r", "acls": [{"acltype": "publishClientSend", "topic": "a/x", "allow": true}]}]}`,
	} {
		disk["etc/"+name] = &fstest.MapFile{Data: []byte(text)}
	}
	return Load(disk, Paths{Config: "etc/m.conf"})
}

func TestRulesAreFound(t *testing.T) {
	for _, conf := range []string{
		"\ufeffacl_file\tacl\r\nPassword_File  passwd\r\n",
		"include_dir one\ninclude_dir two",
		"password_file passwd\nplugin /lib/mosquitto_acl_file.so\nplugin_opt_acl_file acl",
		"global_plugin C:\\m\\mosquitto_dynamic_security.dll\nplugin_opt_config_file dyn.json",
		"plugin_load p mosquitto_password_file.so\nplugin_opt_password_file passwd\n" +
			"plugin_load a mosquitto_acl_file.so\nplugin_opt_acl_file acl\nlistener 1\nplugin_use p\nplugin_use a",
		"per_listener_settings true\nlistener 1\npassword_file passwd\nlistener 2\npassword_file passwd\nacl_file acl",
	} {
		i, err := load(conf)
		if err != nil || len(i.Users) != 1 || i.Users[0].Hash != hashArgon {
			t.Fatalf("%q: %+v, %v", conf, i, err)
		}
		decides(t, i, "ann publish a/x true\nann publish a/secret false\nann publish b false")
	}
}

func TestUnseenRulesGrantNothing(t *testing.T) {
	for conf, want := range map[string]string{
		"acl_file missing":                           "m.conf, line 2",
		"acl_file":                                   "m.conf, line 2",
		"aclfile acl":                                "m.conf, line 2",
		"include_dir missing":                        "m.conf, line 2",
		"include_dir etc":                            "only in the main file",
		"plugin go-auth.so\nacl_file acl":            "m.conf, line 2",
		"plugin mosquitto_acl_file.so":               "m.conf, line 2",
		"plugin_opt_acl_file acl":                    "m.conf, line 2",
		"plugin_load a mosquitto_acl_file.so":        "no plugin_use",
		"listener 1\nplugin_use unknown\nlistener 2": "m.conf, line 3",
		"acl_file typo":                              "typo, line 3",
		"acl_file acl\nacl_file acl2":                "both acl and acl2",
		"listener 1\nmount_point a/\nlistener 2":     "keeps them apart",
	} {
		i, err := load("password_file passwd\n" + conf)
		if len(i.Users) > 0 || !strings.Contains(fmt.Sprint(i.Left, err), want) {
			t.Errorf("%q: %+v, %v", conf, i, err)
		}
	}
}

func TestListenersKeepTheirRules(t *testing.T) {
	const conf = "per_listener_settings true\nlistener 1\npassword_file passwd\nacl_file acl\nlistener 2\npassword_file passwd2\n"
	for more, want := range map[string]string{
		"acl_file acl2": "bob publish lab/bob true\nbob publish a/x false",
		"":              "bob publish a/x true",
	} {
		i, err := load(conf + more)
		if err != nil {
			t.Fatal(err)
		}
		decides(t, i, want+"\nann publish a/x true\nann publish lab/ann false")
	}
}

func TestLimitsAreNamedWithTheirCounterparts(t *testing.T) {
	got, err := load("password_file passwd\nmessage_size_limit 4096\nmax_queued_messages 0")
	if err != nil || len(got.Users) != 1 || len(got.Left) != 0 {
		t.Fatalf("%+v, %v", got, err)
	}
	warnings := strings.Join(got.Warnings, "\n")
	for _, want := range []string{"message_size_limit 4096 is not imported; its counterpart is the limit client.payload (etc/m.conf, line 2)", "drops its oldest"} {
		if !strings.Contains(warnings, want) {
			t.Errorf("%q is missing from %q", want, warnings)
		}
	}
}
