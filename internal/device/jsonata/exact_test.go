package jsonata

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestExactArithmeticAgainstBigInt(t *testing.T) {
	t.Parallel()
	x, err := CompileExact(`[$a + $b, $a - $b, $a * $b, $a % $b, $a * $b / $b, -$a, $abs($a), $sum([$a, $b]), $a < $b, $a = $a + 1].$string()`, "a", "b")
	require.OK(t, err)
	random := rand.New(rand.NewPCG(66, 3))
	operand := func() (*big.Int, any) {
		n := big.NewInt(int64(random.Uint64())>>random.IntN(60) | 1)
		v, err := Number(json.Number(n.String()))
		require.OK(t, err)
		return n, v
	}
	z := func() *big.Int { return new(big.Int) }
	for range 1000 {
		a, valueA := operand()
		b, valueB := operand()
		got, err := x.Eval(NewBudget(), map[string]any{"a": valueA, "b": valueB})
		want := []any{z().Add(a, b), z().Sub(a, b), z().Mul(a, b), z().Rem(a, b), a, z().Neg(a), z().Abs(a), z().Add(a, b), a.Cmp(b) < 0, false}
		if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%v and %v: got %v, want %v: %v", a, b, got, want, err)
		}
	}
}

func TestEveryFunctionTakesOrRefusesLongIntegers(t *testing.T) {
	t.Parallel()
	for name := range builtins {
		for _, arguments := range []string{`$`, `[$, 1]`, `$, $`, `$, "0"`, `"a", $`, `[1..$]`, `[1][9007199254740993]`} {
			x, err := CompileExact("$" + name + "(" + arguments + ")")
			if err != nil {
				continue // too few or too many
			}
			got, err := x.EvalAt(NewBudget(), nil, json.Number("9007199254740993"))
			if errors.Is(err, errInternal) || strings.Contains(fmt.Sprint(got), "007199254740992") {
				t.Errorf("$%s(%s): %v, %v", name, arguments, got, err)
			}
		}
	}
}
