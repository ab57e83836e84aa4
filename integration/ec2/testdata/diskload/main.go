// Command diskload measures disks in a guest, bypassing the page cache.
//
//	diskload fill DISK MIB STEP              writes MIB pieces of 1 MiB of random bytes, one every STEP MiB
//	diskload read|write DISK KIB DEPTH RAW   prints the operations per second of DISK and of RAW, measured in turns until its input ends
//	diskload stall DISK                      writes until its input ends; prints for each line of it the longest write since the last
//	diskload first DISK MIB RAW              prints the time of one read at an offset, after one of RAW
//
// Times are in microseconds. Operations of 1 MiB are sequential, others random, in the first 256 MiB.
package main

import (
	"bufio"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const region = 256 << 20

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func open(n int) int     { return must(syscall.Open(os.Args[n], syscall.O_RDWR|syscall.O_DIRECT, 0)) }
func number(n int) int64 { return must(strconv.ParseInt(os.Args[n], 10, 64)) }

func buffer(size int64) []byte {
	p := must(
		syscall.Mmap(-1, 0, int(size), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE))
	must(rand.NewChaCha8([32]byte{}).Read(p))
	return p
}

func main() {
	disk := open(2)
	switch os.Args[1] {
	case "fill":
		p := buffer(1 << 20)
		for n := range number(3) {
			copy(p, fmt.Sprint(rand.Uint64())) // no two blocks of a snapshot are alike
			copy(p[512<<10:], fmt.Sprint(rand.Uint64()))
			must(syscall.Pwrite(disk, p, n*number(4)<<20))
		}
		must(0, syscall.Fsync(disk))
	case "read":
		turns(syscall.Pread, disk, open(5))
	case "write":
		turns(syscall.Pwrite, disk, open(5))
	case "stall":
		var longest atomic.Int64
		go func() {
			for p := buffer(4096); ; {
				began := time.Now()
				must(syscall.Pwrite(disk, p, rand.Int64N(1024)*4096))
				longest.Store(max(longest.Load(), time.Since(began).Microseconds()))
			}
		}()
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			fmt.Println(longest.Swap(0))
		}
	case "first":
		p, at := buffer(4096), number(3)<<20
		must(syscall.Pread(open(4), p, 0)) // without KVM, the first run of this code takes longer than any disk
		began := time.Now()
		must(syscall.Pread(disk, p, at))
		fmt.Println(time.Since(began).Microseconds())
	}
}

// turns runs op against two disks in alternating 50 ms slices until stdin is closed, then prints each disk's operations
// per second.
func turns(op func(int, []byte, int64) (int, error), disks ...int) {
	size := number(3) << 10
	p := buffer(size)
	var count [2]atomic.Int64
	var took [2]time.Duration
	var ended atomic.Bool
	go func() {
		must(io.Copy(io.Discard, os.Stdin))
		ended.Store(true)
	}()
	for turn := 0; turn%4 != 0 || !ended.Load(); turn++ {
		n, began := (turn+1)/2%2, time.Now() // disk order 0, 1, 1, 0
		var all sync.WaitGroup
		for range number(4) {
			all.Go(func() {
				for time.Since(began) < 50*time.Millisecond {
					at := count[n].Add(1)
					if size < 1<<20 {
						at = rand.Int64()
					}
					must(op(disks[n], p, at%(region/size)*size))
				}
			})
		}
		all.Wait()
		took[n] += time.Since(began)
	}
	fmt.Println(float64(count[0].Load())/took[0].Seconds(), float64(count[1].Load())/took[1].Seconds())
}
