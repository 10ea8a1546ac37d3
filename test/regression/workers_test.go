package regression

import (
	"fmt"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
)

// worker is a trial in which a device with Receive Maximum 1 has three jobs. For each job it asks a service, and needs the
// response with QoS 0 before it acknowledges the job.
type worker struct {
	jobs     senderKind
	session  receiverKind
	presence presence // while the jobs are sent
	service  receiverKind
}

func workers() (all []trial) {
	for _, jobs := range []senderKind{streamPublish, deviceQoS1} {
		for _, service := range []receiverKind{natsSubscriber, cleanDevice} {
			all = append(all, worker{jobs, cleanDevice, connected, service})
			for _, session := range []receiverKind{persistentDevice, sharedDevice} {
				all = append(all, worker{jobs, session, connected, service}, worker{jobs, session, absent, service})
			}
		}
	}
	return all
}

func (w worker) String() string {
	return fmt.Sprintf("worker, %s, %s, %s, asks a %s", w.jobs, w.session, w.presence, w.service)
}

func (w worker) run(f *fixture) outcome {
	const jobs = 3
	respond := w.startService(f)
	device := w.connectWithJobs(f, jobs)
	var received []*packet.Packet // the jobs; those with QoS 0 ignore the window
	for i := range jobs {
		if i == len(received) {
			p, err := device.Next(packet.Publish)
			check(f.t, err)
			received = append(received, p)
		}
		job := received[i]
		name := string(job.Payload)
		f.seen.arrivals = append(f.seen.arrivals, arrival{name, job.QoS})

		request := mqttclient.Message(0, f.topic("service"), name)
		request.Properties = &packet.Properties{ResponseTopic: f.topic("response")}
		check(f.t, device.Publish(request))
		respond()
		f.settle()
		for _, p := range f.takeSendable(device) {
			if string(p.Payload) == response {
				f.seen.responses = append(f.seen.responses, name)
			} else {
				received = append(received, p)
			}
		}
		if len(f.seen.responses) == i { // a real worker would now wait forever
			break
		}
		if job.QoS > 0 {
			check(f.t, device.Send(&packet.Packet{Type: packet.PubAck, ID: job.ID}))
		}
	}
	return f.seen
}

// connectWithJobs returns the worker's connection, when all jobs wait for it.
func (w worker) connectWithJobs(f *fixture, jobs int) *mqttclient.Client {
	o := mqttclient.Options{ID: "worker", User: fullRights, Persistent: w.session != cleanDevice, ReceiveMaximum: 1}
	device := f.connectDevice(o).Subscribes(1, w.session.filter(f.topic("job"))).Subscribes(0, f.topic("response"))
	if w.presence == absent {
		device.Leaves()
	}
	if w.jobs == streamPublish {
		f.addStream(nats.StreamConfig{Name: f.id, Subjects: []string{f.subject("job")}})
	}
	for i := range jobs {
		name := fmt.Sprint("job", i+1)
		if w.jobs == streamPublish {
			f.store(f.subject("job"), name)
		} else {
			f.device.Publishes(1, f.topic("job"), name)
		}
	}
	f.settle()
	if w.presence == absent {
		return f.connectDevice(o)
	}
	return device
}

// startService returns a function that responds to the next request, and waits until NATS has routed the response.
func (w worker) startService(f *fixture) (respond func()) {
	if w.service == natsSubscriber {
		requests := f.subscribe("service")
		return func() {
			check(f.t, f.next(requests).Respond([]byte(response)))
			f.flush(f.nc)
		}
	}
	service := f.connectDevice(mqttclient.Options{ID: "service", User: fullRights}).Subscribes(0, f.topic("service"))
	return func() {
		request := service.Take()
		if request.Properties == nil {
			f.t.Fatal("the request has lost its response topic")
		}
		service.Publishes(0, request.Properties.ResponseTopic, response)
		f.awaitRouted(service)
	}
}
