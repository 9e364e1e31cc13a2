package main

import (
	"os"

	"github.com/holt-project/holt/cli"
	_ "github.com/holt-project/holt/internal/linux/memory/firstgc"
)

func main() { os.Exit(cli.Main(os.Args[1:])) }
