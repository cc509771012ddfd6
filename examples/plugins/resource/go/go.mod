module example

go 1.24

require portolan v0.0.0

replace portolan => ../../go/portolan
