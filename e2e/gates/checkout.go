package main

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
)

func git(args ...string) (string, error) {
	out, err := exec.Command("git", args...).CombinedOutput()
	text := strings.TrimRight(string(out), "\n")
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, text)
	}
	return text, nil
}

// cleanCommit returns the commit of the checkout. It fails if any file but the record differs from that commit.
func cleanCommit() (string, error) {
	changes, err := git("status", "--porcelain", "--untracked-files=normal", "--", ".", ":!"+recordFile)
	if err != nil {
		return "", err
	}
	if changes != "" {
		return "", fmt.Errorf("the checkout has uncommitted changes:\n%s", changes)
	}
	return git("rev-parse", "--short=8", "HEAD")
}

// commitsSince fails without the history, or if the commit is not in it.
func commitsSince(commit string) (int, error) {
	count, err := git("rev-list", "--count", commit+"..HEAD")
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(count)
}

// filesChangedSince includes uncommitted changes to tracked files, and both names of a file that has moved.
func filesChangedSince(commit string) ([]string, error) {
	names, err := git("diff", "--name-only", "--no-renames", "-z", commit, "--")
	if err != nil {
		return nil, err
	}
	return strings.FieldsFunc(names, func(r rune) bool { return r == 0 }), nil
}
