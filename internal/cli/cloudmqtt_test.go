package cli_test

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// cloudMQTT serves what CloudMQTT's API answers about an instance with 1001 users, at
// $CLOUD with the authority cloud.pem. Its key is "key-of-the-instance".
func cloudMQTT(ts *testscript.TestScript, _ bool, _ []string) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /api/user", func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("limit") != "1000" {
			http.Error(w, "limit", http.StatusBadRequest)
			return
		}
		users := []string{`{"username":"last"}`}
		if r.FormValue("page") == "1" {
			users = []string{`{"username":"ann"}`, `{"username":"bob"}`}
			for range 998 { // names that we do not take: they cost no request
				users = append(users, `{"username":"no name "}`)
			}
		}
		fmt.Fprintf(w, "[%s]", strings.Join(users, ","))
	})
	mux.HandleFunc("GET /api/acl", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"items":[{"id":"1","type":"topic","pattern":"sensors/#","read":false,"write":true,"user":"ann"},
			{"id":"2","type":"pattern","pattern":"home/%u","read":true,"write":true,"user":null}]}`)
	})
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, key, ok := r.BasicAuth(); !ok || user != "" || key != "key-of-the-instance" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		mux.ServeHTTP(w, r)
	}))
	ts.Defer(s.Close)
	ts.Setenv("CLOUD", s.URL+"/api")
	ts.Check(os.WriteFile(ts.MkAbs("cloud.pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600))
}
