// Command inside is what the tests run in containers.
package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"
)

func main() {
	switch os.Args[1] {
	case "exit": // CODE
		code, _ := strconv.Atoi(os.Args[2])
		fmt.Println("exiting with", code)
		os.Exit(code)
	case "sleep": // until SIGTERM, which ends with 0
		c := make(chan os.Signal, 1)
		signal.Notify(c, syscall.SIGTERM)
		fmt.Println("ready")
		<-c
	case "count": // FILE: appends a byte every millisecond
		f, err := os.OpenFile(os.Args[2], os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
		for err == nil {
			_, err = f.WriteString("x")
			time.Sleep(time.Millisecond)
		}
		fmt.Println(err)
		os.Exit(1)
	case "stubborn": // SIGTERM is told, not obeyed
		c := make(chan os.Signal, 1)
		signal.Notify(c, syscall.SIGTERM)
		fmt.Println("ready")
		for range c {
			fmt.Println("ignored")
		}
	case "say": // the arguments, each on a line
		fmt.Println(strings.Join(os.Args[2:], "\n"))
	case "env": // NAMES: their values
		for _, name := range os.Args[2:] {
			fmt.Printf("%s=%s\n", name, os.Getenv(name))
		}
	case "cat": // FILES
		for _, name := range os.Args[2:] {
			data, err := os.ReadFile(name)
			if err != nil {
				fmt.Println(err)
				os.Exit(1)
			}
			fmt.Printf("%s", data)
		}
	case "append": // FILE TEXT: a line
		f, err := os.OpenFile(os.Args[2], os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
		if err == nil {
			_, err = fmt.Fprintln(f, os.Args[3])
		}
		if err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
	case "journal": // FILE NAME: notes its start, and its end by SIGTERM
		note := func(what string) {
			if f, err := os.OpenFile(os.Args[2], os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644); err == nil {
				fmt.Fprintln(f, os.Args[3], what)
				f.Close()
			}
		}
		c := make(chan os.Signal, 1)
		signal.Notify(c, syscall.SIGTERM)
		note("begins")
		<-c
		note("ends")
	case "starts": // FILES: adds a byte to each, prints /version and their sizes, and waits for SIGTERM
		c := make(chan os.Signal, 1)
		signal.Notify(c, syscall.SIGTERM)
		line, _ := os.ReadFile("/version")
		for _, name := range os.Args[2:] {
			data, _ := os.ReadFile(name)
			if err := os.WriteFile(name, append(data, 'x'), 0o644); err != nil {
				fmt.Println(err)
			}
			line = fmt.Append(line, " ", len(data)+1)
		}
		fmt.Println(string(line))
		<-c
	case "open": // FILE: prints whether it can be opened for reading and for writing
		_, readErr := os.Open(os.Args[2])
		_, writeErr := os.OpenFile(os.Args[2], os.O_WRONLY, 0)
		fmt.Printf("read: %t, write: %t\n", readErr == nil, writeErr == nil)
	case "exists": // FILE
		if _, err := os.Stat(os.Args[2]); err != nil {
			fmt.Println("not there")
			os.Exit(1)
		}
	case "write": // FILE TEXT
		if err := os.WriteFile(os.Args[2], []byte(os.Args[3]), 0o644); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
	case "mkdir": // FOLDER: what came of it
		if err := os.Mkdir(os.Args[2], 0o755); err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println("ok")
	case "once": // FILE: fails until the file is there, which it makes
		if _, err := os.Stat(os.Args[2]); err != nil {
			if err := os.WriteFile(os.Args[2], nil, 0o644); err != nil {
				fmt.Println(err)
			}
			os.Exit(1)
		}
	case "status": // NAMES: lines of /proc/self/status
		f, err := os.Open("/proc/self/status")
		if err != nil {
			os.Exit(1)
		}
		lines := bufio.NewScanner(f)
		for lines.Scan() {
			name, value, _ := strings.Cut(lines.Text(), ":")
			for _, want := range os.Args[2:] {
				if name == want {
					fmt.Printf("%s=%s\n", name, strings.Join(strings.Fields(value), " "))
				}
			}
		}
	case "feed": // a child that eats memory, whose death is survived
		child := exec.Command("/proc/self/exe", "eat")
		_ = os.WriteFile("/proc/self/oom_score_adj", []byte("900"), 0)
		if err := child.Start(); err != nil {
			os.Exit(1)
		}
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", child.Process.Pid), []byte("1000"), 0)
		fmt.Println(child.Wait())
	case "bomb": // processes without end
		fmt.Println("begun")
		for {
			_ = exec.Command("/proc/self/exe", "stubborn").Start()
		}
	case "mute": // without standard streams, until SIGTERM
		for _, f := range []*os.File{os.Stdin, os.Stdout, os.Stderr} {
			_ = f.Close()
		}
		c := make(chan os.Signal, 1)
		signal.Notify(c, syscall.SIGTERM)
		<-c
	case "eat": // memory until killed
		var all [][]byte
		for {
			block := make([]byte, 1<<20)
			for i := 0; i < len(block); i += 4096 {
				block[i] = 1
			}
			all = append(all, block)
			_ = all
		}
	}
}
