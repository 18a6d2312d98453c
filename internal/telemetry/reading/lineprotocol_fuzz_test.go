package reading

import "testing"

// FuzzLineProtocol begins each payload with a valid line, so that no other format takes it from the decoder of line protocol.
func FuzzLineProtocol(f *testing.F) {
	f.Add("weather,room=hall,floor=2 celsius=21.5,state=\"ok\",open=t 1700000000000000000\n")
	f.Add("# comment\r\nm\\ n,a\\,b=c\\= i=-9223372036854775808i,u=18446744073709551615u,s=\"a\\\"\nb\" -1\nbroken line=\nm f=1e308")
	f.Fuzz(func(t *testing.T, text string) {
		for _, v := range ParseEvent(Message{Name: "e", Payload: []byte("first n=1\n" + text), Arrived: arrived}).Values {
			if err := v.Check(); err != nil {
				t.Errorf("%+v cannot be stored: %v", v, err)
			}
		}
	})
}
