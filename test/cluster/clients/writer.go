// writer KEY CODE AFTER HOST PORT ADDRESS... - the writer for redigo. See the program matrix, which compiles the row's
// code into it.
package main

import (
	"fmt"
	"net"
	"os"
	"time"

	"github.com/gomodule/redigo/redis"
)

var connect func(host, port string, nodes []string, name string) *redis.Pool

func now() float64 {
	return float64(time.Now().UnixMicro()) / 1e6
}

func main() {
	key, host, port := os.Args[1], os.Args[4], os.Args[5]
	var nodes []string
	for _, address := range os.Args[6:] {
		nodes = append(nodes, net.JoinHostPort(address, port))
	}
	pool := connect(host, port, nodes, "test")
	for {
		began := now()
		connection := pool.Get()
		if count, err := redis.Int(connection.Do("INCR", key)); err == nil {
			fmt.Printf("wrote %f %f %d\n", began, now(), count)
		} else {
			fmt.Printf("failed %f %f %v\n", began, now(), err)
		}
		connection.Close()
		time.Sleep(50 * time.Millisecond)
	}
}
