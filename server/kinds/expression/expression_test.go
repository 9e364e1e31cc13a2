package expression

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/cel-go/common/types"
	"golang.org/x/sys/unix"
)

var large = map[string]any{"text": strings.Repeat("a", 1<<20), "list": make([]int64, 5000), "pattern": "(a|b){1000}c", "short": "ab12"}

func largeObject(name string) (any, bool) { return large, name == Object }

// In a bubble, computing never reaches the time limit.
func TestExpensiveExpressions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCompiler(Scope{})
		c.Define("cycle", "dyn(variables).cycle")
		for text, want := range map[string]string{
			"object.list.all(x, !object.text.contains('b'))": "cost limit exceeded",
			"object.text.matches('(a|b){1000}c')":            "matches would exceed",
			"object.text.matches(object.pattern)":            "matches would exceed",
			"object.text.findAll('(a|b){1000}c')":            "findAll would exceed",
			"object.short.find(object.text)":                 "find would exceed",
			"object.text.replace('a', object.text)":          "replace would exceed",
			"object.text.indexOf(object.text)":               "indexOf would exceed",
			"sets.contains(object.list, object.list)":        "cost limit",
			"lists.range(100).map(x, object.text)":           "too large",
			"variables.cycle":                                "refers to itself",
		} {
			e, end := c.Begin(t.Context(), largeObject)
			v, err := e.Eval(c.Compile(text))
			end()
			if err == nil {
				_, err = Unstructured(v)
			}
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v", text, err)
			}
		}
	})
}

func TestGuardedFunctionsKeepTheirResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCompiler(Scope{})
		e, end := c.Begin(t.Context(), largeObject)
		defer end()
		for _, text := range []string{
			"object.short.matches('^ab') && !matches(object.short, '^b')", "['^a', '^b'].filter(p, 'a'.matches(p)) == ['^a']",
			"object.short.find('[0-9]+') == '12'", "object.short.findAll('[0-9]') == ['1', '2']", "object.short.findAll('[0-9]', 1) == ['1']",
			"'aa'.replace('a', 'b') + 'aa'.replace('a', 'b', 1) == 'bbba'", "['a', 'b'].join() + ['a', 'b'].join('-') == 'aba-b'",
			"object.short.indexOf('b') == 1 && 'aa'.indexOf('a', 1) == 1 && [1, 1].lastIndexOf(1) == 1",
			"sets.equivalent([1, 1].distinct(), [1]) && !sets.intersects([1], [2])", "object.x.matches('a') || true",
		} {
			if v, err := e.Eval(c.Compile(text)); v != types.True {
				t.Errorf("%s: %v, %v", text, v, err)
			}
		}
	})
}

func TestExpressionsShareCost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCompiler(Scope{})
		e, end := c.Begin(t.Context(), largeObject)
		defer end()
		var err error
		p := c.Compile("object.text.contains('" + strings.Repeat("b", 80) + "')")
		for range 20 {
			_, err = e.Eval(p)
		}
		if !errors.Is(err, errCost) {
			t.Errorf("after the budget: %v", err)
		}
	})
}

func TestOnlyProcessorTimeCounts(t *testing.T) {
	c := NewCompiler(Scope{})
	evaluate := func(t *testing.T, rounds int, delay func()) error {
		p := c.Compile(fmt.Sprintf("lists.range(%d).all(x, object.short != '')", rounds))
		e, end := c.Begin(t.Context(), func(name string) (any, bool) {
			delay()
			return largeObject(name)
		})
		defer end()
		began := threadTime(t)
		_, err := e.Eval(p)
		if used := threadTime(t) - began; used > 2*timeLimit {
			t.Errorf("the evaluation used %v", used)
		}
		return err
	}
	synctest.Test(t, func(t *testing.T) {
		if err := evaluate(t, 400, func() { time.Sleep(timeLimit / 200) }); err != nil {
			t.Errorf("after waiting: %v", err)
		}
	})
	spin := func() {
		for began := time.Now(); time.Since(began) < time.Millisecond; {
		}
	}
	if err := evaluate(t, 30_000, spin); !errors.Is(err, errTime) {
		t.Errorf("after computing: %v", err)
	}
}

func threadTime(t *testing.T) time.Duration {
	var used unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &used); err != nil {
		t.Fatal(err)
	}
	return time.Duration(used.Nano())
}
