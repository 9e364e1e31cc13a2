// Command inside is what the tests run in containers: one small static program
// for everything that a test wants to see from the inside.
package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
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
	case "say": // CODE: a line on each stream, then exit
		fmt.Println("to stdout")
		fmt.Fprintln(os.Stderr, "to stderr")
		code, _ := strconv.Atoi(os.Args[2])
		os.Exit(code)
	case "bytes": // N: that many bytes without a line end
		n, _ := strconv.Atoi(os.Args[2])
		io.WriteString(os.Stdout, strings.Repeat("x", n))
	case "lines": // N numbered lines
		n, _ := strconv.Atoi(os.Args[2])
		out := bufio.NewWriter(os.Stdout)
		for i := range n {
			fmt.Fprintln(out, i)
		}
		out.Flush()
	case "sleep": // until SIGTERM, which ends with 7
		c := make(chan os.Signal, 1)
		signal.Notify(c, syscall.SIGTERM)
		fmt.Println("ready")
		<-c
		os.Exit(7)
	case "count": // FILE: appends a byte every millisecond
		f, err := os.OpenFile(os.Args[2], os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
		for err == nil {
			_, err = f.WriteString("x")
			time.Sleep(time.Millisecond)
		}
		fmt.Println(err)
		os.Exit(1)
	case "stubborn": // SIGTERM is told, not obeyed
		signal.Ignore(syscall.SIGPIPE) // as an orphan it may print after its exec has closed the pipe
		c := make(chan os.Signal, 1)
		signal.Notify(c, syscall.SIGTERM)
		fmt.Println("ready")
		for range c {
			fmt.Println("ignored")
		}
	case "other-user": // as stubborn, after a change of user, which clears the parent-death signal
		if err := syscall.Setgid(1000); err != nil {
			fail(err)
		}
		if err := syscall.Setuid(1000); err != nil {
			fail(err)
		}
		if err := syscall.Exec("/inside", []string{"inside", "stubborn"}, nil); err != nil {
			fail(err)
		}
	case "eat": // memory until killed
		var all [][]byte
		for {
			b := make([]byte, 1<<20)
			for i := range b {
				b[i] = 1
			}
			all = append(all, b)
		}
	case "fds": // the open descriptors and what they are
		entries, _ := os.ReadDir("/proc/self/fd")
		for _, e := range entries {
			if to, err := os.Readlink("/proc/self/fd/" + e.Name()); err == nil {
				fmt.Println(e.Name(), to)
			}
		}
	case "namespaces": // their identities, and the host's name
		for _, ns := range []string{"net", "ipc", "uts", "pid", "mnt"} {
			to, _ := os.Readlink("/proc/self/ns/" + ns)
			fmt.Println(to)
		}
		name, _ := os.Hostname()
		fmt.Println(name)
	case "loopback": // a connection to itself
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			fail(err)
		}
		if _, err := net.Dial("tcp", l.Addr().String()); err != nil {
			fail(err)
		}
		fmt.Println("connected")
	case "feed": // a child that eats memory, and live on
		fmt.Println(exec.Command("/inside", "eat").Run())
		c := make(chan os.Signal, 1)
		signal.Notify(c, syscall.SIGTERM)
		<-c
	case "reboot": // a system call to be denied
		fmt.Println(syscall.Reboot(syscall.LINUX_REBOOT_CMD_CAD_OFF))
	case "call": // NUMBER: the error of a system call whose arguments are 0
		number, _ := strconv.Atoi(os.Args[2])
		_, _, errno := syscall.Syscall6(uintptr(number), 0, 0, 0, 0, 0, 0)
		fmt.Print(errno)
	case "echo": // one line of stdin
		line, _ := bufio.NewReader(os.Stdin).ReadString('\n')
		fmt.Print("got ", line)
	case "orphan": // leaves a child behind
		cmd := exec.Command("/inside", "stubborn")
		cmd.Stdout = os.Stdout
		if err := cmd.Start(); err != nil {
			fail(err)
		}
		fmt.Println("left")
	case "family": // an orphan in this session, and a child in a session of its own; all ignore SIGTERM
		if err := exec.Command("/inside", "orphan").Run(); err != nil {
			fail(err)
		}
		cmd := exec.Command("/inside", "stubborn")
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if err := cmd.Start(); err != nil {
			fail(err)
		}
		fmt.Println("left")
		_ = cmd.Wait()
	case "unprivileged": // whether port 80 and ping are allowed
		_, listen := net.Listen("tcp", "127.0.0.1:80")
		_, ping := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM, syscall.IPPROTO_ICMP)
		fmt.Println("listen", listen == nil, "ping", ping == nil)
	case "ignored": // whether these signals were ignored at the start
		fmt.Println("SIGHUP", signal.Ignored(syscall.SIGHUP), "SIGINT", signal.Ignored(syscall.SIGINT))
	case "cat": // FILE
		text, err := os.ReadFile(os.Args[2])
		if err != nil {
			fail(err)
		}
		os.Stdout.Write(text)
	case "pids": // all processes that can be seen
		entries, _ := os.ReadDir("/proc")
		for _, e := range entries {
			if _, err := strconv.Atoi(e.Name()); err == nil {
				stat, _ := os.ReadFile("/proc/" + e.Name() + "/stat")
				line, _ := os.ReadFile("/proc/" + e.Name() + "/cmdline")
				_, state, _ := strings.Cut(string(stat), ") ")
				fmt.Println(e.Name(), state[:1], strings.ReplaceAll(string(line), "\x00", " "))
			}
		}
	case "zombie": // a grandchild that outlives its parent, and ends
		if len(os.Args) > 2 {
			cmd := exec.Command("/inside", "say", "0")
			if err := cmd.Start(); err != nil {
				fail(err)
			}
			return
		}
		if err := exec.Command("/inside", "zombie", "again").Run(); err != nil {
			fail(err)
		}
	case "touch": // FILE
		if err := os.WriteFile(os.Args[2], nil, 0o600); err != nil {
			fail(err)
		}
	case "owned": // FILE: whether it is root's, and what is in it
		info, err := os.Stat(os.Args[2])
		if err != nil {
			fail(err)
		}
		owner := "somebody"
		if info.Sys().(*syscall.Stat_t).Uid == 0 {
			owner = "root"
		}
		text, err := os.ReadFile(os.Args[2])
		if err != nil {
			fail(err)
		}
		fmt.Print(owner, " ", string(text))
	case "reach": // PID: what another process leads to, and whether it is in the same namespaces
		at := "/proc/" + os.Args[2]
		entries, err := os.ReadDir(at + "/root")
		if err != nil {
			fail(err)
		}
		fmt.Println("files", entries)
		_, err = os.OpenFile(at+"/exe", os.O_WRONLY, 0)
		fmt.Println("program", err == nil)
		for _, ns := range []string{"net", "ipc", "uts"} {
			theirs, _ := os.Readlink(at + "/ns/" + ns)
			own, _ := os.Readlink("/proc/self/ns/" + ns)
			fmt.Println(ns, theirs == own)
		}
		status, _ := os.ReadFile(at + "/status")
		for line := range strings.Lines(string(status)) {
			if strings.HasPrefix(line, "CapPrm") || strings.HasPrefix(line, "CapBnd") {
				fmt.Print(line)
			}
		}
	case "open": // FILES: how each can be opened
		for _, file := range os.Args[2:] {
			_, read := syscall.Open(file, syscall.O_RDONLY, 0)
			_, write := syscall.Open(file, syscall.O_WRONLY, 0)
			fmt.Println(file, "read:", read, "write:", write)
		}
	case "slack": // how late this process's timers may expire
		slack, _, _ := syscall.Syscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0)
		fmt.Println(slack)
	case "umask":
		fmt.Printf("%04o\n", syscall.Umask(0))
	}
}

func fail(err error) {
	fmt.Println(err)
	os.Exit(1)
}
