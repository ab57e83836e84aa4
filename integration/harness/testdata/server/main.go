// Command server stands in for aureole in the tests of the harness. It reports ready until it gets SIGTERM.
package main

import (
	"net/http"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
)

func main() {
	// Only the first start creates the directory, and has the race.
	if os.Mkdir(os.Getenv("PLANT_RACE"), 0o700) == nil {
		race()
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	address := os.Args[slices.Index(os.Args, "--admin-listen")+1]
	go func() {
		panic(http.ListenAndServe(address, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	}()
	<-stop
}

var counter int

func race() {
	var wg sync.WaitGroup
	wg.Go(func() { counter++ })
	counter++
	wg.Wait()
}
