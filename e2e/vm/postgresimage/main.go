package main

import (
	"log"
	"os"

	"github.com/holt-project/holt/e2e/debianimage"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: postgresimage FILE")
	}
	spec, err := debianimage.Postgres()
	if err == nil {
		err = debianimage.Refresh(os.Args[1], spec)
	}
	if err != nil {
		log.Fatal(err)
	}
}
