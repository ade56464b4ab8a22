// Command roots prints the root certificates that Mozilla trusts, as PEM, for the container image. Unlike the file of
// the machine that builds the image, they depend only on the commit, and include none of that machine's private CAs.
package main

import (
	"encoding/pem"
	"log"
	"os"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

func main() {
	for root := range bundle.Roots() {
		if root.Constraint != nil {
			continue // Mozilla distrusts this CA's newer certificates, which a PEM file cannot express
		}
		if err := pem.Encode(os.Stdout, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}); err != nil {
			log.Fatal(err)
		}
	}
}
