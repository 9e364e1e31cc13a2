package celguard

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/google/cel-go/cel"
	"github.com/google/cel-go/common/decls"
	"github.com/google/cel-go/common/functions"
	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
	"github.com/google/cel-go/common/types/traits"
	"github.com/google/cel-go/interpreter"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
)

// Limits on a single call. A call at its limit takes a fraction of a second.
const (
	maxRegexSteps  = 50_000_000 // instructions of the pattern times bytes of the text
	maxPattern     = 32 << 10   // bytes
	maxSearchSteps = 500_000_000
	maxComparisons = 1_000_000
)

// MaxResult bounds the bytes of a value that an expression builds.
const MaxResult = 16 << 20

var regexFunctions = []string{"matches", "find", "findAll"}

// argumentChecks lists the functions whose time or memory grows with the product of their arguments' sizes. Each check
// reports whether a call is cheap enough to run.
var argumentChecks = map[string]func(args []ref.Val) bool{
	"sets.contains": fewPairs, "sets.intersects": fewPairs, "sets.equivalent": fewPairs, "distinct": fewPairs,
	"indexOf": shortSearch, "lastIndexOf": shortSearch,
	"join": func(args []ref.Val) bool { return len(args) == 1 || size(args[0])*size(args[1]) <= MaxResult },
	"replace": func(args []ref.Val) bool {
		text, _ := args[0].(types.String)
		old, _ := args[1].(types.String)
		return float64(strings.Count(string(text), string(old)))*size(args[2]) <= MaxResult
	},
}

func fewPairs(args []ref.Val) bool { return size(args[0])*size(args[len(args)-1]) <= maxComparisons }

func shortSearch(args []ref.Val) bool { return size(args[0])*size(args[1]) <= maxSearchSteps }

// size returns the length of a string or collection, and 1 for other values. It is a float so that products do not
// overflow.
func size(v ref.Val) float64 {
	switch v := v.(type) {
	case types.String:
		return float64(len(v))
	case traits.Sizer:
		n, _ := v.Size().(types.Int)
		return float64(n)
	}
	return 1
}

func tooExpensive(function string) ref.Val {
	return types.NewErr("%s would exceed the cost limit with arguments of this size", function)
}

// guardOptions makes programs check the arguments of expensive functions before each call.
func guardOptions(env *cel.Env) []cel.ProgramOption {
	declared := env.Functions()
	options := []cel.ProgramOption{cel.CustomDecoratorV2(func(i interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
		if call, ok := i.(interpreter.InterpretableCall); ok {
			return guard(call, declared[call.Function()])
		}
		return i, nil
	})}
	// CEL's optimizer replaces a call that has a constant pattern, which would drop the guard. An optimization that is
	// registered for the overload takes precedence, so register one that keeps the call.
	keep := func(call interpreter.InterpretableCall, pattern string) (interpreter.InterpretableCall, error) {
		// An invalid constant pattern fails the creation of the program.
		_, err := syntax.Parse(pattern, syntax.Perl)
		return call, err
	}
	for _, name := range regexFunctions {
		for _, o := range declared[name].OverloadDecls() {
			optimization := &interpreter.RegexOptimization{Function: name, OverloadID: o.ID(), RegexIndex: 1, Factory: keep}
			costTracker := interpreter.OverloadCostTracker(o.ID(), repetitionCost)
			options = append(options, cel.OptimizeRegex(optimization), cel.CostTrackerOptions(costTracker))
		}
	}
	return options
}

// guard wraps a call of an expensive function with checks of its arguments. Other calls are returned unchanged. A failed
// check is a CEL error at evaluation time.
func guard(call interpreter.InterpretableCall, f *decls.FunctionDecl) (interpreter.InterpretableV2, error) {
	name := call.Function()
	fits := argumentChecks[name]
	if fits == nil && !slices.Contains(regexFunctions, name) {
		return call, nil
	}
	bindings, err := f.Bindings()
	if err != nil {
		return nil, err
	}
	if len(bindings) == 0 {
		return call, nil
	}
	binding := bindings[len(bindings)-1] // the last binding selects the overload by the arguments
	run := func(args ...ref.Val) ref.Val {
		switch {
		case fits != nil && !fits(args):
			return tooExpensive(name)
		case len(args) == 1 && binding.Unary != nil:
			return binding.Unary(args[0])
		case len(args) == 2 && binding.Binary != nil:
			return binding.Binary(args[0], args[1])
		}
		return binding.Function(args...)
	}
	if fits == nil {
		run = guardRegex(name, run)
	}
	return interpreter.NewCall(call.ID(), name, call.OverloadID(), call.Args(), run), nil
}

type regex struct {
	compiled     *regexp.Regexp
	instructions float64
}

// guardRegex wraps one call site of a regular expression function with size checks. It caches the last compiled pattern.
// An invalid or oversized pattern yields a CEL error value.
func guardRegex(name string, run functions.FunctionOp) functions.FunctionOp {
	var last atomic.Pointer[regex]
	return func(args ...ref.Val) ref.Val {
		text, isText := args[0].(types.String)
		pattern, isPattern := args[1].(types.String)
		if !isText || !isPattern {
			return types.NoSuchOverloadErr()
		}
		if len(pattern) > maxPattern {
			return tooExpensive(name)
		}
		r := last.Load()
		if r == nil || r.compiled.String() != string(pattern) {
			parsed, err := syntax.Parse(string(pattern), syntax.Perl)
			if err != nil {
				return types.WrapErr(err)
			}
			r = &regex{instructions: Instructions(parsed)}
			if r.instructions > 2*maxPattern {
				return tooExpensive(name)
			}
			r.compiled, err = regexp.Compile(string(pattern))
			if err != nil {
				return types.WrapErr(err)
			}
			last.Store(r)
		}
		switch {
		case r.instructions*size(text) > maxRegexSteps:
			return tooExpensive(name)
		case name == "matches":
			return types.Bool(r.compiled.MatchString(string(text)))
		}
		return run(args...)
	}
}

// repetitionCost is the cost of a match whose pattern has large repetitions, which CEL counts only as text.
// It returns nil if CEL's own cost is higher. It also returns nil for an invalid pattern, which guardRegex reports.
func repetitionCost(args []ref.Val, _ ref.Val) *uint64 {
	const (
		shortText    = 64
		stepsPerCost = maxRegexSteps / celconfig.PerCallLimit
		stepsPerByte = 2
	)
	pattern, _ := args[1].(types.String)
	if size(args[0]) <= shortText || len(pattern) > maxPattern || !strings.Contains(string(pattern), "{") {
		return nil
	}
	parsed, err := syntax.Parse(string(pattern), syntax.Perl)
	if err != nil {
		return nil
	}
	n := Instructions(parsed)
	steps := n * size(args[0])
	if n <= stepsPerByte*size(pattern) || steps > maxRegexSteps { // guardRegex has already rejected the second case
		return nil
	}
	return new(uint64(steps / stepsPerCost))
}

// Instructions estimates the size of the compiled pattern, in which repetitions are written out.
func Instructions(r *syntax.Regexp) float64 {
	if r.Op == syntax.OpLiteral {
		return float64(len(r.Rune))
	}
	n := 1.0
	for _, sub := range r.Sub {
		n += Instructions(sub)
	}
	if r.Op == syntax.OpRepeat {
		n *= float64(max(r.Min, r.Max, 1))
	}
	return n
}
