# Your workers, beside a stepd from ../kubernetes; see docs/operating/containers.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop-worker
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: shop-worker}
  template:
    metadata:
      labels: {app.kubernetes.io/name: shop-worker}
    spec:
      automountServiceAccountToken: false
      shareProcessNamespace: true  # The pod then has an init process, which reaps orphans.
      terminationGracePeriodSeconds: 30  # This must exceed --grace by more than five seconds.
      containers:
        - name: worker
          image: shop  # Name your application's image.
          # For Node.js: [node_modules/.bin/stepd-node, worker, shop.mjs]
          command: [python3, -m, stepd, worker, "shop:worker"]
          args: [--processes, "2", --memory-max, 512MB, --health, "0.0.0.0:8080"]
          env:
            # The name must be in stepd's certificate. A private authority needs STEPD_CA_FILE.
            - {name: STEPD_SERVER, value: "https://stepd:7711"}
            - {name: STEPD_TOKEN_FILE, value: /etc/stepd-worker/token}
          ports:
            - {name: health, containerPort: 8080}
          livenessProbe:
            httpGet: {port: health, path: /live}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:  # A rolling update keeps the old pods until the new ones take calls.
            httpGet: {port: health, path: /ready}
            periodSeconds: 5
            timeoutSeconds: 3
          resources:
            requests: {cpu: "2", memory: 2Gi}
          volumeMounts:
            - {name: token, mountPath: /etc/stepd-worker, readOnly: true}
      volumes:
        - name: token
          secret: {secretName: shop-worker}
