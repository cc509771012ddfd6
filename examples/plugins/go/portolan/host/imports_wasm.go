package host

//go:wasmimport portolan:plugin/settings@0.2.0 json
func settingsJSON(_ uint32)

//go:wasmimport portolan:plugin/cache@0.2.0 get
func cacheGet(_, _, _ uint32)

//go:wasmimport portolan:plugin/cache@0.2.0 put
func cachePut(_, _, _, _, _ uint32)

//go:wasmimport portolan:plugin/http@0.2.0 send
func httpSend(_, _, _, _, _, _, _, _ uint32)

//go:wasmimport portolan:plugin/http@0.2.0 send-parts
func httpSendParts(_, _, _, _, _, _, _, _ uint32)

//go:wasmimport portolan:plugin/credentials@0.2.0 names
func credentialsNames(_ uint32)

//go:wasmimport portolan:plugin/credentials@0.2.0 forget
func credentialsForget(_, _ uint32)

//go:wasmimport portolan:plugin/credentials@0.2.0 hmac
func credentialsHMAC(_, _, _, _, _, _ uint32)

//go:wasmimport portolan:plugin/credentials@0.2.0 digest
func credentialsDigest(_, _, _, _ uint32)

//go:wasmimport portolan:plugin/credentials@0.2.0 md5
func credentialsMD5(_, _, _ uint32)

//go:wasmimport portolan:plugin/credentials@0.2.0 hmac-md5
func credentialsHMACMD5(_, _, _, _, _ uint32)

//go:wasmimport portolan:plugin/credentials@0.2.0 sign
func credentialsSign(_, _, _, _, _, _ uint32)
