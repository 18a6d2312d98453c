package packages_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/server"
)

// A chartObject has what the test needs of any kind of object.
type chartObject struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		Selector map[string]any
		Ports    []struct{ Port int }
		Template struct {
			Metadata struct{ Labels map[string]any }
			Spec     struct {
				Containers []struct {
					Name         string
					VolumeMounts []struct{ Name, MountPath string }
				}
				Volumes []struct {
					Name   string
					Secret struct{ SecretName string }
				}
			}
		}
	}
}

// validChart checks rendered against the Kubernetes schemas, and returns its objects by kind/name.
func validChart(t *testing.T, rendered string) map[string]chartObject {
	var all []any
	for d := yaml.NewDecoder(strings.NewReader(rendered)); ; {
		var one any
		err := d.Decode(&one)
		if errors.Is(err, io.EOF) {
			break
		}
		require.OK(t, err)
		all = append(all, one)
	}
	text, err := json.Marshal(all)
	require.OK(t, err)
	sh(t, ".", `printf %s "$1" | node ../clients/kubernetes.mjs`, string(text))
	var list []chartObject
	require.OK(t, json.Unmarshal(text, &list))
	objects := map[string]chartObject{}
	for _, o := range list {
		objects[o.Kind+"/"+o.Metadata.Name] = o
	}
	return objects
}

// testSeparateRoles gives each container the files that Kubernetes would, and has the program check them.
func testSeparateRoles(t *testing.T, rendered string) {
	objects, secrets := validChart(t, rendered), map[string]string{}
	for _, o := range objects {
		pod := o.Spec.Template
		for _, c := range pod.Spec.Containers {
			root := t.TempDir()
			for _, m := range c.VolumeMounts {
				for _, v := range pod.Spec.Volumes {
					if name := v.Secret.SecretName; v.Name == m.Name && name != "" {
						secrets[c.Name] += " " + name
						sh(t, root, `umask 077; mkdir -p ".$1"; echo "$2" | base64 -d >".$1/secret"`, m.MountPath, objects["Secret/"+name].Data["secret"])
					}
				}
			}
			config, service := objects["ConfigMap/mq-"+c.Name].Data["keepmq.yaml"], objects["Service/mq-"+c.Name].Spec
			sh(t, root, `echo "$2" >keepmq.yaml; "$1" serve --check --config keepmq.yaml`, server.Program(t), strings.ReplaceAll(config, "/etc/", root+"/etc/"))
			has(t, config, fmt.Sprint("listen: :", service.Ports[0].Port))
			has(t, rendered, fmt.Sprintf("address: mq-%s.default.svc:%d", c.Name, service.Ports[0].Port))
			public := maps.Equal(objects["Service/mq"].Spec.Selector, pod.Metadata.Labels)
			if !maps.Equal(service.Selector, pod.Metadata.Labels) || public != (c.Name == "broker" || c.Name == "console") {
				t.Errorf("the wrong services select %s", c.Name)
			}
		}
	}
	want := map[string]string{"identity": " mq-link-backup mq-link-broker mq-link-ca mq-link-console mq-link-history db"}
	for _, name := range []string{"backup", "broker", "ca", "console", "history"} {
		want[name] = " mq-link-" + name
	}
	if !maps.Equal(secrets, want) {
		t.Errorf("mounted secrets: %v", secrets)
	}
}
