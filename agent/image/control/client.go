package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/image"
)

// maxErrorSize limits how much of an error response is read.
const maxErrorSize = 64 << 10

// Client sends requests to the agent that uses a given run directory.
type Client struct {
	runDir string
	http   *http.Client
}

// New returns a client. It does not connect yet.
func New(runDir string) *Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket(runDir))
	}
	transport := &http.Transport{DialContext: dial, DisableKeepAlives: true}
	return &Client{runDir: runDir, http: &http.Client{Transport: transport}}
}

// List returns the agent's images, ordered by ID.
func (c *Client) List(ctx context.Context) ([]image.Image, error) {
	body, err := c.request(ctx, http.MethodGet, "images", nil)
	if err != nil {
		return nil, err
	}
	var images []image.Image
	err = json.NewDecoder(body).Decode(&images)
	return images, errors.Join(err, body.Close())
}

// Remove removes a name from its image, like image.Store.Remove.
func (c *Client) Remove(ctx context.Context, ref string) error {
	body, err := c.request(ctx, http.MethodDelete, "images", url.Values{"ref": {ref}})
	if err != nil {
		return err
	}
	return body.Close()
}

// Pull fetches an image with the agent's registries.yaml, and calls report periodically. Canceling ctx cancels the pull.
func (c *Client) Pull(ctx context.Context, ref string, report func(Update)) ([]image.Image, error) {
	return c.runOperation(ctx, "pull", url.Values{"ref": {ref}}, report)
}

// Import imports the archive at an absolute path.
func (c *Client) Import(ctx context.Context, path string) ([]image.Image, error) {
	return c.runOperation(ctx, "import", url.Values{"path": {path}}, func(Update) {})
}

func (c *Client) runOperation(ctx context.Context, route string, query url.Values, report func(Update)) ([]image.Image, error) {
	body, err := c.request(ctx, http.MethodPost, route, query)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	updates := json.NewDecoder(body)
	for {
		var u Update
		if err := updates.Decode(&u); err != nil {
			return nil, fmt.Errorf("lost the connection to the agent: %w", err)
		}
		switch {
		case u.Error != "":
			return nil, errors.New(u.Error)
		case u.Images != nil:
			return u.Images, nil
		}
		report(u)
	}
}

// request sends a request and returns the response body. It converts any status other than 200 to an error. The caller must
// close the body. For an error, the text is the agent's response, or as much of it as could be read.
func (c *Client) request(ctx context.Context, method, route string, query url.Values) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://agent/"+route+"?"+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	resp, err := c.http.Do(req)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ECONNREFUSED):
		return nil, fmt.Errorf("no agent is running with the run directory %s; start the agent, or pass its directory with --run-dir",
			c.runDir)
	case errors.Is(err, fs.ErrPermission):
		return nil, errors.New("only root can manage a node's images; use sudo")
	case err != nil:
		return nil, err
	case resp.StatusCode == http.StatusOK:
		return resp.Body, nil
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxErrorSize))
	return nil, errors.Join(errors.New(strings.TrimSpace(string(text))), err)
}
