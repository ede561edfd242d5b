# What `make test-all` needs besides Go. Debian packages are installed only if
# their program is missing, which needs root; everything else goes into bin.
# A file in bin/installed records each completed step.

INSTALLED := $(addprefix bin/installed/,chromium databases fakesnow network nginx deployment java python node web sdk next oidc schemathesis mkdocs)

# $(call apt,CONDITION,PACKAGES) installs PACKAGES unless the shell CONDITION holds.
# RUNLEVEL=1 keeps their services from starting.
apt = @if ! { $(1); } >/dev/null 2>&1; then \
		apt-get update -qq; \
		RUNLEVEL=1 DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $(2) >/dev/null; \
	fi

.PHONY: install
install: $(INSTALLED) bin/actionlint bin/helm bin/promtool bin/weed bin/events/segment-go $(GOLANGCI) ## install everything that test-all needs

# Concurrent steps cannot install for themselves, because only one apt-get may run.
.PHONY: release-install
release-install: $(addprefix bin/installed/,chromium network python node other-browsers) bin/prometheus bin/prometheus-node-exporter \
	bin/kubernetes bin/mysql $(PLATFORMS_LAB)/ready

.PHONY: tools
tools: $(GOLANGCI) ## install the linter into bin

$(INSTALLED) bin/actionlint bin/helm bin/promtool bin/weed $(GOLANGCI): | bin/installed
$(INSTALLED): .ci/install.mk

bin/installed:
	@mkdir -p $@

bin/installed/chromium:
	$(call apt,command -v chromium,chromium chromium-headless-shell)
	@touch $@

bin/installed/databases:
	$(call apt,PATH=$$PATH:/usr/sbin command -v mariadbd && ls /usr/lib/postgresql/*/bin/initdb,postgresql mariadb-server)
	@touch $@

bin/installed/fakesnow:
	python3 -m venv bin/fakesnow
	bin/fakesnow/bin/pip install -q --no-compile 'fakesnow[server]==0.12.1' starlette==1.11.2 uvicorn==0.58.0 \
		snowflake-connector-python==4.8.1 duckdb==2.0.1 sqlglot==30.22.0 pyarrow==27.0.0
	@touch $@

bin/installed/network:
	$(call apt,PATH=$$PATH:/usr/sbin command -v nft && command -v ip,iproute2 nftables)
	@touch $@

bin/installed/nginx:
	$(call apt,PATH=$$PATH:/usr/sbin command -v nginx,nginx-light)
	@touch $@

bin/installed/deployment:
	$(call apt,command -v busybox,busybox)
	$(call apt,command -v systemd-analyze,systemd)
	@touch $@

bin/installed/java: e2e/sdks/testdata/segment-java/pom.xml e2e/sdks/testdata/segment-kotlin/pom.xml
	$(call apt,command -v javac && command -v mvn,default-jdk-headless maven)
	mvn -q -B -f e2e/sdks/testdata/segment-java dependency:copy-dependencies -DoutputDirectory=$(CURDIR)/bin/java
	mvn -q -B -f e2e/sdks/testdata/segment-kotlin dependency:copy-dependencies -DoutputDirectory=$(CURDIR)/bin/kotlin
	@touch $@

bin/installed/python:
	python3 -m venv bin/python
	bin/python/bin/pip install -q --no-compile nats-py==2.17.0 segment-analytics-python==2.4.0 rudder-sdk-python==2.1.9 \
		openfeature-sdk==0.11.0 openfeature-provider-ofrep==0.3.0 snowplow-tracker==1.1.0
	@touch $@

bin/installed/node:
	npm install --silent --no-audit --no-save --prefix bin/node @nats-io/transport-node@3.4.0 @nats-io/jetstream@3.4.0
	npm install --silent --no-audit --no-save --prefix bin/events @segment/analytics-node@3.1.0 @rudderstack/rudder-sdk-node@3.1.1 \
		@segment/analytics-next@1.84.3 @rudderstack/analytics-js@3.34.1 @jitsu/js@1.11.0 playwright-core@1.66.0 \
		@snowplow/browser-tracker@4.10.1 @snowplow/browser-plugin-snowplow-ecommerce@4.10.1 @snowplow/node-tracker@4.8.0 \
		@openfeature/core@1.12.0 @openfeature/server-sdk@1.23.0 @openfeature/web-sdk@1.10.0 \
		@openfeature/ofrep-core@0.1.4 @openfeature/ofrep-provider@0.1.3 @openfeature/ofrep-web-provider@0.4.3
	@touch $@

bin/installed/next:
	npm install --silent --no-audit --no-save --ignore-scripts --prefix bin/next next@16.5.3 react@19.3.1 react-dom@19.3.1
	@touch $@

bin/installed/oidc:
	npm install --silent --no-audit --no-save --prefix bin/oidc oidc-provider@9.16.1
	@touch $@

bin/installed/schemathesis:
	python3 -m venv bin/schemathesis
	bin/schemathesis/bin/pip install -q --no-compile schemathesis==4.32.5
	@touch $@

bin/installed/mkdocs:
	python3 -m venv bin/mkdocs
	bin/mkdocs/bin/pip install -q --no-compile mkdocs==1.6.1 mkdocs-material==9.8.3 mkdocs-redirects==1.2.2 pymdown-extensions==14.0.1 markdown==3.11.4
	@touch $@

bin/actionlint:
	@command -v micromamba >/dev/null || { echo "The workflows' linter is installed with micromamba: put that on the PATH." >&2; exit 1; }
	micromamba create -q -y -p $(CURDIR)/$@ -c conda-forge actionlint=1.7.12 shellcheck=0.11.0

bin/installed/web: $(WEB)/package-lock.json
	cd $(WEB) && npm ci --no-audit --no-fund
	@touch $@

bin/installed/sdk: sdk/js/package-lock.json
	cd sdk/js && npm ci --no-audit --no-fund
	@touch $@

bin/events/segment-go: $(wildcard e2e/sdks/testdata/segment-go/*)
	$(GO) build -C e2e/sdks/testdata/segment-go -o $(CURDIR)/$@ .

# One file of each Debian package is unpacked, because installing it would add a service.
bin/promtool bin/prometheus bin/prometheus-node-exporter: | bin/installed
	@if command -v $(@F) >/dev/null; then ln -sf "$$(command -v $(@F))" $@; exit; fi; \
	package=$(subst promtool,prometheus,$(@F)); dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; chmod 777 "$$dir"; \
	(cd "$$dir"; apt-get download -qq $$package 2>/dev/null || { apt-get update -qq; apt-get download -qq $$package; }); \
	dpkg-deb -x "$$dir"/*.deb "$$dir"/files; mv "$$dir"/files/usr/bin/$(@F) $@

# SeaweedFS is the S3 server of the source tests.
bin/weed:
	@if command -v weed >/dev/null; then ln -sf "$$(command -v weed)" $@; \
	elif command -v micromamba >/dev/null; then \
		micromamba create -q -y -p $(CURDIR)/bin/seaweedfs -c conda-forge seaweedfs=4.18 && ln -sf seaweedfs/bin/weed $@; \
	else \
		echo "The S3 test needs SeaweedFS 4.18: install micromamba, or put weed on the PATH." >&2; exit 1; \
	fi

bin/helm:
	@if command -v helm >/dev/null; then ln -sf "$$(command -v helm)" $@; \
	elif command -v micromamba >/dev/null; then \
		micromamba create -q -y -p $(CURDIR)/bin/kubernetes-helm -c conda-forge kubernetes-helm=4.2.0 && ln -sf kubernetes-helm/bin/helm $@; \
	else \
		echo "The chart's test needs Helm: install micromamba, or put helm on the PATH." >&2; exit 1; \
	fi

# Only `make release-check` needs a Kubernetes API server.
bin/kubernetes:
	@command -v micromamba >/dev/null || { echo "Kubernetes is installed with micromamba: put that on the PATH." >&2; exit 1; }
	micromamba create -q -y -p $(CURDIR)/$@ -c conda-forge kubernetes-server=1.34.3 kubernetes-client=1.34.3 kubernetes-helm=4.2.0 etcd=3.4.16

# Only `make release-check` needs MySQL, which Debian does not package.
bin/mysql:
	@command -v micromamba >/dev/null || { echo "MySQL is installed with micromamba: put that on the PATH." >&2; exit 1; }
	micromamba create -q -y -p $(CURDIR)/$@ -c conda-forge mysql-server=9.6.0

# Only `make release-check` needs Firefox and WebKit.
bin/installed/other-browsers: | bin/installed
	$(call apt,type firefox-esr WebKitWebDriver Xvfb ip,firefox-esr webkit2gtk-driver xvfb iproute2)
	@touch $@

# Only `make release-check` needs a Debian with Docker, systemd and Wine. It is a folder, for e2e/platforms.
$(PLATFORMS_LAB)/ready:
	$(call apt,PATH=$$PATH:/usr/sbin command -v debootstrap,debootstrap)
	e2e/platforms/base.sh $(@D)

# Only `make versus-kafka` needs Kafka. Its broker needs Java 17.
bin/installed/kafka: e2e/kafka/testdata/pom.xml $(wildcard e2e/kafka/testdata/*.java) | bin/installed
	$(call apt,command -v javac && command -v mvn,default-jdk-headless maven)
	rm -rf bin/kafka
	mvn -q -B -f $< dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=$(CURDIR)/bin/kafka/lib
	javac -proc:none -cp 'bin/kafka/lib/*' -d bin/kafka/classes $(filter %.java,$^)
	@touch $@

# conda-forge has a prebuilt linter. Compiling it takes minutes.
$(GOLANGCI):
	@if command -v micromamba >/dev/null && \
		micromamba create -q -y -p $(CURDIR)/bin/conda -c conda-forge golangci-lint=$(GOLANGCI_VERSION); then \
		cp bin/conda/bin/golangci-lint $@; rm -rf bin/conda; \
	else \
		GOBIN=$(CURDIR)/bin $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(GOLANGCI_VERSION); \
		mv bin/golangci-lint $@; \
	fi
