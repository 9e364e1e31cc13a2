package browser

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

// Browser is one process of Chromium.
type Browser struct {
	ctx   context.Context
	Close func()
}

// Start finds Chromium or Chrome on the PATH. The browser accepts every certificate, like a user who passes the warning.
func Start(ctx context.Context) (*Browser, error) {
	ctx, end := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:], chromedp.DisableGPU, chromedp.IgnoreCertErrors,
		chromedp.Flag("no-sandbox", os.Geteuid() == 0), chromedp.Flag("no-proxy-server", true), chromedp.Flag("disable-quic", true),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("font-render-hinting", "none"), chromedp.Flag("disable-lcd-text", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.*, EXCLUDE 10.87.*"))...)
	ctx, leave := chromedp.NewContext(ctx)
	b := &Browser{ctx, func() {
		leave()
		end()
	}}
	if err := chromedp.Do(ctx); err != nil {
		b.Close()
		return nil, fmt.Errorf("start Chromium, which make browser installs: %w", err)
	}
	return b, nil
}

// Tab is one page, with a storage of its own.
type Tab struct {
	ctx   context.Context
	Close func()
	err   error

	mu         sync.Mutex
	complaints []error // guarded by mu
}

// Open loads the URL in a new tab of a desktop's size.
func (b *Browser) Open(url string) *Tab {
	t := &Tab{}
	t.ctx, t.Close = chromedp.NewContext(b.ctx, chromedp.WithNewBrowserContext())
	messages := chromedp.Console(t.ctx)
	go func() {
		for m, err := range messages {
			if err == nil && (m.IsException() || m.Source == "security") {
				t.mu.Lock()
				t.complaints = append(t.complaints, errors.New(m.String()))
				t.mu.Unlock()
			}
		}
	}()
	questions := chromedp.Events(t.ctx, page.JavascriptDialogOpening)
	go func() {
		for range questions { // whether to discard an edit
			_, _ = chromedp.Call(t.ctx, page.HandleJavaScriptDialog, page.HandleJavaScriptDialogParams{Accept: true}) // fails only in a closed tab
		}
	}()
	t.Look(Looks[0], 1)
	t.Load(url)
	return t
}

// Err returns the failed step, the page's exceptions, and its violations of the content security policy.
func (t *Tab) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return errors.Join(append(slices.Clone(t.complaints), t.err)...)
}

// Look is a screen and its system's theme.
type Look struct {
	Name, Theme   string
	Width, Height int64
}

// Looks are both themes on a desktop, and then on a phone.
var Looks = []Look{{"light", "light", 1280, 800}, {"dark", "dark", 1280, 800}, {"phone", "light", 390, 844}, {"phone-dark", "dark", 390, 844}}

// Look changes the screen. scale is the number of device pixels for one pixel of CSS.
func (t *Tab) Look(l Look, scale float64) {
	t.do("look "+l.Name, chromedp.EmulateViewport(l.Width, l.Height, chromedp.EmulateScale(scale)),
		chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
			_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
				Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: l.Theme}, {Name: "prefers-reduced-motion", Value: "reduce"}}})
			return err
		}))
}
