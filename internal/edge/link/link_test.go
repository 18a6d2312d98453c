package link

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"strings"
	"testing"
	"unicode"

	"github.com/keepmq/keepmq/internal/base/require"
)

func FuzzAgentAnswer(f *testing.F) {
	f.Add(`{"report":{"reason":"a\u0000\u001b","allow":[],"gaps":[{"to":"9999-12-31T23:00:00-05:00"}]}}`)
	f.Add(`{"report":{"problems":[` + strings.Repeat("{},", 200) + `{}]}}`)
	f.Fuzz(func(t *testing.T, text string) {
		var a, b Answer
		_ = Read(strings.NewReader(text), new(Request))
		if Read(bytes.NewReader(append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...)), &a) != nil {
			return
		}
		a.Report.Clip()
		var wire bytes.Buffer
		require.OK(t, Write(&wire, a))
		if err := Read(&wire, &b); err != nil || !reflect.DeepEqual(a.Report, b.Report) ||
			len(b.Report.Problems) > MaxProblems || strings.ContainsFunc(b.Report.Reason, unicode.IsControl) {
			t.Errorf("%+v became %+v: %v", a, b, err)
		}
	})
}
