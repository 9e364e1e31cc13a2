package expression

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
	"github.com/google/cel-go/interpreter"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"k8s.io/apiserver/pkg/cel/lazy"

	"github.com/holt-project/holt/server/kinds/celguard"
)

// timeLimit bounds the processor time of an Evaluation. Some operations are slower than their cost says.
const timeLimit = time.Second

var (
	errCost = errors.New("validation failed due to running out of cost budget, no further validation rules will be run")
	errTime = fmt.Errorf("the evaluation took more than %v: simplify the expression or send a smaller object", timeLimit)
)

// Inputs returns an input by its name, or false.
type Inputs func(name string) (any, bool)

// Evaluation evaluates expressions of one Compiler on the same inputs. They share variables, cost and time.
type Evaluation struct {
	ctx       context.Context
	inputs    Inputs
	variables *lazy.MapValue
	cost      uint64
}

// Begin starts an evaluation, which the calling goroutine must use and end.
// Once all expressions are compiled, any goroutine may call Begin.
func (c *Compiler) Begin(ctx context.Context, inputs Inputs) (e *Evaluation, end func()) {
	ctx, end = celguard.WithCPULimit(ctx, timeLimit, errTime)
	e = &Evaluation{ctx: ctx, inputs: inputs, variables: lazy.NewMapValue(c.variables)}
	for name, p := range c.defined {
		started := false
		e.variables.Append(name, func(*lazy.MapValue) ref.Val {
			if started { // dyn(variables) hides a cycle from the compiler
				return types.NewErr("composited variable %q refers to itself", name)
			}
			started = true
			v, err := e.Eval(p)
			if err != nil {
				return types.NewErr("composited variable %q fails to evaluate: %v", name, err)
			}
			return v
		})
	}
	return e, end
}

// Eval returns the value of one expression.
func (e *Evaluation) Eval(p *Program) (ref.Val, error) {
	switch {
	case p.Err != nil:
		return nil, fmt.Errorf("compilation error: %w", p.Err)
	case e.cost > celconfig.RuntimeCELCostBudget:
		return nil, errCost
	case e.cost > celconfig.CheckFrequency && e.ctx.Err() != nil: // converting a large input does not fail cheap expressions
		return nil, context.Cause(e.ctx)
	}
	// The cost counts even if the evaluation fails.
	v, details, err := p.program.ContextEval(e.ctx, e)
	if cost := details.ActualCost(); cost != nil {
		e.cost += min(*cost, celconfig.RuntimeCELCostBudget+1)
	}
	if err != nil {
		return nil, fmt.Errorf("expression '%v' resulted in error: %w", p.text, err)
	}
	return v, nil
}

// All reports whether all conditions are true. If one is false, errors in the other conditions are ignored. Otherwise it
// returns the first error, after trying every condition.
func (e *Evaluation) All(conditions []*Program) (bool, error) {
	var first error
	for _, p := range conditions {
		v, err := e.Eval(p)
		if v == types.False {
			return false, nil
		}
		if first == nil {
			first = err
		}
	}
	return first == nil, first
}

// ResolveName implements interpreter.Activation.
func (e *Evaluation) ResolveName(name string) (any, bool) {
	if name == variables {
		return e.variables, true
	}
	return e.inputs(name)
}

// Parent implements interpreter.Activation.
func (e *Evaluation) Parent() interpreter.Activation { return nil }
