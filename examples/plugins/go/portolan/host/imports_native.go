//go:build !wasm

package host

// Outside of the sandbox the package compiles, for editors and `go test`, but a call of the host panics.
var (
	settingsJSON, cacheGet, cachePut, httpSend, httpSendParts                                any
	credentialsNames, credentialsForget, credentialsHMAC, credentialsDigest, credentialsSign any
	credentialsMD5, credentialsHMACMD5                                                       any
)
