package browser

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/holt-project/holt/e2e/harness"
)

// patience bounds each step, on a machine that runs other clusters too.
const patience = 90 * time.Second

func (t *Tab) step(what string, run func(context.Context) error) {
	if t.err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(t.ctx, patience)
	defer cancel()
	if err := run(ctx); err != nil {
		ctx, cancel := context.WithTimeout(t.ctx, patience)
		defer cancel()
		page, _ := evaluate[string](ctx, `location.href + "\n" + document.body.innerText.replace(/\s+/g, " ")`) // it only helps to understand err
		t.err = fmt.Errorf("%.200s: %w\nThe page: %.4000s", what, err, page)
	}
}

func (t *Tab) do(what string, actions ...chromedp.Action[chromedp.Void]) {
	t.step(what, func(ctx context.Context) error { return chromedp.Do(ctx, actions...) })
}

func evaluate[T any](ctx context.Context, script string) (T, error) {
	return chromedp.Run(ctx, chromedp.Evaluate[T](script, chromedp.EvalAwaitPromise))
}

// Eval returns the value of a script, or of its promise.
func Eval[T any](t *Tab, script string) (value T) {
	t.step(script, func(ctx context.Context) (err error) {
		value, err = evaluate[T](ctx, script)
		return err
	})
	return value
}

// Load loads a URL. A path is on the present origin.
func (t *Tab) Load(url string) {
	if url[0] == '/' {
		url = Eval[string](t, "location.origin") + url
	}
	t.do("load "+url, chromedp.Navigate(url))
}

// Until waits until the expression is true.
func (t *Tab) Until(expression string) { t.until(expression, expression) }

func (t *Tab) until(what, expression string) {
	t.step(what, func(ctx context.Context) error {
		return harness.Await(ctx, "the page", func(ctx context.Context) error {
			if holds, err := evaluate[bool](ctx, "!!("+expression+")"); holds || err != nil {
				return err
			}
			return errors.New("not yet")
		})
	})
}

// find is the script for the first visible element of the selector whose text matches the pattern.
func find(selector, pattern string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].find(e => e.checkVisibility() && new RegExp(%q).test(e.innerText.replace(/\s+/g, " ").trim()))`, selector, pattern)
}

// See waits for an element whose text matches the regular expression.
func (t *Tab) See(selector, pattern string) {
	t.until("see "+selector+" "+pattern, find(selector, pattern))
}

// Miss waits until no such element is left.
func (t *Tab) Miss(selector, pattern string) {
	t.until("miss "+selector+" "+pattern, "!"+find(selector, pattern))
}

// Click waits until the mouse can reach such an element, and clicks it. The page is live, so finding and clicking are one step.
func (t *Tab) Click(selector, pattern string) {
	t.until("click "+selector+" "+pattern, `(e => {
		if (!e || e.disabled || e.ariaDisabled == "true") return false;
		e.scrollIntoView({block: "nearest"});
		const {x, y, width, height} = e.getClientRects()[0];
		if (!e.contains(document.elementFromPoint(x + width / 2, y + height / 2))) return false;
		e.focus();
		e.click();
		return true;
	})(`+find(selector, pattern)+")")
}

// Repeat repeats steps until the page has an element of the selector. A live page can move or disable their target.
func (t *Tab) Repeat(until string, steps func()) {
	for attempt := 0; attempt < 30 && t.err == nil && !Eval[bool](t, "!!"+find(until, "")); attempt++ {
		steps()
		harness.Sleep(t.ctx, 500*time.Millisecond)
	}
	t.See(until, "")
}

// Drag moves the pressed mouse across an element, and beyond its right edge.
func (t *Tab) Drag(selector string) {
	t.See(selector, "")
	box := Eval[[3]float64](t, `(e => { e.scrollIntoView({block: "center"}); const r = e.getBoundingClientRect(); return [r.left, r.right, r.top + 20] })(`+find(selector, "")+")")
	t.do("drag "+selector, chromedp.DragAndDropXY(box[0]+2, box[2], box[1]+2, box[2], 3))
}

// Type presses the keys.
func (t *Tab) Type(keys string) { t.press(keys, 0) }

// Control presses a key with Ctrl.
func (t *Tab) Control(key string) { t.press(key, int64(kb.ModifierCtrl)) }

// press sends a character with its key, as a keyboard does. chromedp sends it separately, even if the page has handled the key.
func (t *Tab) press(keys string, modifiers int64) {
	t.step("type "+keys, func(ctx context.Context) (err error) {
		for _, key := range keys {
			events := kb.Encode(key)
			down := *events[0]
			up := *events[len(events)-1]
			down.Modifiers |= modifiers
			if modifiers == 0 {
				down.Text = events[1].Text
			}
			_, errDown := chromedp.Call(ctx, input.DispatchKeyEvent, down)
			_, errUp := chromedp.Call(ctx, input.DispatchKeyEvent, up)
			err = errors.Join(err, errDown, errUp)
		}
		return err
	})
}

// Replace selects a text in the editor, and types another.
func (t *Tab) Replace(old, new string) {
	t.Until(fmt.Sprintf(`(line => {
		if (!line) return void document.querySelector(".cm-scroller")?.scrollBy(0, 300);
		line.scrollIntoView({block: "center"});
		getSelection().collapse(line, 0);
		return find(%q, true);
	})(%s)`, old, find(".cm-line", "^(- )?"+old)))
	t.Type(new)
}

// Save writes a picture of the whole page, or only of the screen.
func (t *Tab) Save(file string, whole bool) {
	t.step("save "+file, func(ctx context.Context) error {
		take := chromedp.CaptureScreenshot()
		if whole {
			take = chromedp.FullScreenshot(100)
		}
		png, err := chromedp.Run(ctx, take)
		return errors.Join(err, os.WriteFile(file, png, 0o644))
	})
}
